// Package sites founds a service whose three organisations are joined by slow links, and measures
// it. tests/e2e/sites guards the bytes that cross the links, and tests/bench has the times.
//
// The service is made by the commands of docs/DEPLOY.md, with today's program or that of the
// previous release. Each site has a node and a follower, and clients stand at the site of the node
// that they call.
package sites

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/tests/wan"
)

// The users of the app.
const (
	Dave = "dave"
	Erin = "erin"
	Fred = "fred"
)

// Users has as many users as a service has organisations.
var Users = []string{Dave, Erin, Fred}

const firstPort = 8000

// Options are the settings of a service.
type Options struct {
	Program string // the path of concordat
	App     string // the folder of the app; Writer needs the logging sample
	Dir     string // an empty folder
	Link    wan.Link
	// Loopback puts all organisations at one site, so that no packet crosses a link.
	Loopback bool
	// InitFlags are further flags of concordat init service.
	InitFlags []string
	// IsRelease says that the program is the last release, whose join takes no --allow.
	IsRelease bool
}

// Service is a running service.
type Service struct {
	Net  *wan.Net
	Orgs []*Org
}

// Org is an organisation at its site.
type Org struct {
	*wan.Site
	name, dir, program string
	address            string // of its node
	// usersDir has the users' keys, and the certificate that they trust.
	usersDir string
	up       *exec.Cmd
}

// Found makes the sites, and an open service on them with the app and its users.
func Found(o Options) (*Service, error) {
	n, err := wan.New()
	if err != nil {
		return nil, err
	}
	s := &Service{Net: n}
	err = s.addOrgs(o)
	if err == nil {
		err = s.open(o)
	}
	if err == nil {
		err = s.deploy(o.App)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%w\n%s", err, s.Logs()), s.Close())
	}
	return s, nil
}

func (s *Service) addOrgs(o Options) error {
	program, err := filepath.Abs(o.Program)
	if err != nil {
		return err
	}
	var site *wan.Site
	for i, name := range []string{"alice", "bob", "carol"} {
		if site == nil || !o.Loopback {
			if site, err = s.Net.Add(o.Link); err != nil {
				return err
			}
		}
		org := &Org{
			Site: site, name: name, dir: filepath.Join(o.Dir, name), program: program,
			usersDir: filepath.Join(o.Dir, "alice"), address: site.HostPort(firstPort + 10*i),
		}
		s.Orgs = append(s.Orgs, org)
		if err := os.Mkdir(org.dir, 0o755); err != nil {
			return err
		}
		if _, err := org.run("init", "member", name); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) open(options Options) error {
	alice := s.Orgs[0]
	_, err := alice.run(append([]string{
		"init", "service", "alice.card", "../bob/bob.card", "../carol/carol.card",
		"--threshold", "2", "--platform", "virtual", "--address", alice.address,
	}, options.InitFlags...)...)
	if err != nil {
		return err
	}
	if err := alice.startUp(); err != nil {
		return err
	}
	join := []string{"join", "../alice/service.invitation", "--yes"}
	if !options.IsRelease {
		join = append(join, "--allow", "virtual")
	}
	for _, o := range s.Orgs[1:] {
		if _, err := o.run(slices.Concat(join, []string{"--address", o.address})...); err != nil {
			return err
		}
		if err := o.startUp(); err != nil {
			return err
		}
	}
	for _, o := range s.Orgs {
		if err := o.awaitLog("the service is open"); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) deploy(app string) error {
	app, err := filepath.Abs(app)
	if err != nil {
		return err
	}
	lines := [][]string{{"gov", "new", "set_js_app", "--app", app, "--add-to", "app.json"}}
	for _, user := range Users {
		lines = append(lines, []string{"keygen", "--name", user},
			[]string{"gov", "new", "set_user", "--cert", user + "_cert.pem", "--add-to", "app.json"})
	}
	for _, line := range lines {
		if _, err := s.Orgs[0].run(line...); err != nil {
			return err
		}
	}
	return s.pass("propose", "app.json")
}

// pass has Alice propose with a subcommand of gov, and has the proposal accepted at all nodes.
func (s *Service) pass(args ...string) error {
	id, err := s.propose(append(args, "--vote")...)
	if err != nil {
		return err
	}
	if _, err := s.Orgs[1].run("gov", "vote", id); err != nil {
		return err
	}
	return await("all nodes have the vote", s.checkReplicated)
}

// propose returns the id of Alice's proposal, once all nodes have it.
func (s *Service) propose(args ...string) (id string, err error) {
	id, err = s.Orgs[0].run(append(append([]string{"gov"}, args...), "--output", "id")...)
	if err != nil {
		return "", err
	}
	return id, await("all nodes have the proposal", s.checkReplicated)
}

// SetLinks changes the links of all sites.
func (s *Service) SetLinks(link wan.Link) (err error) {
	for _, o := range s.Orgs {
		err = errors.Join(err, o.SetLink(link))
	}
	return err
}

// Logs returns the last lines of each node and follower, without those about single requests.
func (s *Service) Logs() (text string) {
	const maxLines = 30
	for _, o := range s.Orgs {
		log, _ := os.ReadFile(o.logPath()) // there is none before the first start
		lines := slices.DeleteFunc(strings.Split(string(log), "\n"), func(line string) bool {
			return strings.Contains(line, "[js]")
		})
		text += o.name + ":\n" + strings.Join(lines[max(0, len(lines)-maxLines):], "\n")
	}
	return text
}

// Close stops all nodes and followers, and ends the network. The folders stay.
func (s *Service) Close() error {
	for _, o := range s.Orgs {
		if o.up != nil {
			_ = o.up.Process.Kill() // it may have ended
			_ = o.up.Wait()
		}
	}
	return s.Net.Close()
}

func (o *Org) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, o.program, args...)
	cmd.Dir, cmd.Env = o.dir, os.Environ()
	for _, name := range []string{
		"HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_DATA_HOME", "XDG_CACHE_HOME",
	} {
		cmd.Env = append(cmd.Env, name+"="+o.dir+"-home")
	}
	return cmd
}

// run runs a command at the organisation's site, and returns its output.
func (o *Org) run(args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	var out, errs bytes.Buffer
	cmd := o.command(ctx, args...)
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := o.Start(cmd)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		return "", fmt.Errorf("%s: concordat %s: %w\n%s%s",
			o.name, strings.Join(args, " "), err, &out, &errs)
	}
	return strings.TrimSpace(out.String()), nil
}

func (o *Org) logPath() string { return o.dir + ".log" }

// startUp starts node and follower, and waits until the node listens.
func (o *Org) startUp() error {
	log, err := os.Create(o.logPath())
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := o.command(context.Background(), "up")
	cmd.Stdout, cmd.Stderr = log, log
	if err := o.Start(cmd); err != nil {
		return err
	}
	o.up = cmd
	return await("the node of "+o.name+" listens", func() error {
		c, err := o.Dial(o.address)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

func (o *Org) awaitLog(text string) error {
	return await(fmt.Sprintf("%s prints %q", o.name, text), func() error {
		log, err := os.ReadFile(o.logPath())
		if err == nil && !bytes.Contains(log, []byte(text)) {
			err = errors.New("it has not")
		}
		return err
	})
}

const (
	// stepTimeout bounds each command and each wait, also on a busy machine.
	stepTimeout  = 3 * time.Minute
	pollInterval = 200 * time.Millisecond
)

// await repeats a check until it succeeds.
func await(what string, check func() error) error {
	for deadline := time.Now().Add(stepTimeout); ; time.Sleep(pollInterval) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: not in %s: %w", what, stepTimeout, err)
		}
	}
}
