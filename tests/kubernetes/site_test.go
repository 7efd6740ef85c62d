//go:build integration

package kubernetes

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"concordat/tests/fixture"
	"concordat/tests/fixture/ports"
	"concordat/tests/manual"
)

// waitLimit only ends a command or a wait that has failed.
const waitLimit = 5 * time.Minute

// testValues fit the releases on a small worker, and have the backup run as often as it can.
const testValues = `resources: {requests: {cpu: 100m, memory: 128Mi}}
follower: {resources: {requests: {cpu: 20m, memory: 64Mi}}}
backup: {schedule: "* * * * *", resources: {requests: {cpu: 10m, memory: 64Mi}}, ca: %q}
`

// site is an organisation's workstation, and the namespace that stands for its cluster.
type site struct {
	*group
	name, namespace string
	dir             string
	// followerPort replaces the manual's, since all workstations are this machine.
	followerPort string
	// usesTemplate says that this site installs with helm template.
	usesTemplate bool
}

// group is the sites of one service.
type group struct {
	t        *testing.T
	ctx      context.Context
	dir      string
	prefix   string // of the namespaces
	sites    []*site
	build    string // of the concordat on the workstations
	proposal string // the id of the latest one
}

func newGroup(t *testing.T, prefix string, names ...string) *group {
	if *state == "" {
		fixture.Missing(t, "a cluster: `make kubernetes` starts one")
	}
	g := &group{
		t: t, ctx: t.Context(), dir: t.TempDir(), prefix: prefix, build: current,
	}
	fixture.Write(t, g.dir+"/test.yaml", fmt.Sprintf(testValues, fixture.File(t, storeCertificate())))
	for _, name := range names {
		s := &site{group: g, name: name, namespace: prefix + name, dir: filepath.Join(g.dir, name)}
		s.followerPort = strconv.Itoa(ports.Reserve(t, 1))
		fixture.Tree(t, s.dir, map[string]string{
			"store.env": "AWS_ACCESS_KEY_ID=" + storeID + "\nAWS_SECRET_ACCESS_KEY=" + storeKey + "\n",
		})
		g.sites = append(g.sites, s)
	}
	t.Cleanup(g.remove)
	return g
}

// remove frees the worker for the next test, and first logs what a failed one has left.
func (g *group) remove() {
	g.ctx = context.Background()
	for _, s := range g.sites {
		if g.t.Failed() {
			out, _ := s.try(`set +e; kubectl -n ledger get pods,pvc,jobs
				kubectl -n ledger events --types Warning | tail -n 12
				for pod in $(kubectl -n ledger get pods -o name); do
					kubectl -n ledger logs $pod --all-containers --prefix --tail 30 --ignore-errors
				done`)
			g.t.Logf("the cluster of %s:\n%s", s.name, out)
		}
	}
	for _, s := range g.sites {
		s.run(`kubectl -n ledger delete cronjobs,jobs,statefulsets --all --cascade=orphan
			kubectl -n ledger delete pods --all --grace-period=1 --wait=false`)
	}
}

var (
	namespaceWord = regexp.MustCompile(`(-n |namespace |namespaces/|backups/)ledger\b`)
	organisation  = regexp.MustCompile(`(^|[^-\w])((?:alice|bob|carol)\.example\.com)`)
	installLine   = regexp.MustCompile(`helm upgrade --install (.*)`)
	proposalState = regexp.MustCompile(`(?m)^([0-9a-f]{64}) (Open|Accepted)`)
)

// adapt returns lines of the manual as they are for this site.
func (s *site) adapt(lines string) string {
	if s.usesTemplate {
		lines = installLine.ReplaceAllString(lines, "helm template --skip-tests $1 | kubectl apply -f -")
	}
	lines = namespaceWord.ReplaceAllString(lines, "${1}"+s.namespace)
	lines = organisation.ReplaceAllString(lines, "${1}"+s.prefix+"$2")
	return strings.NewReplacer(
		".ledger.svc", "."+s.namespace+".svc",
		"-f site.yaml", "-f site.yaml -f ../test.yaml",
		"concordat join ", "concordat join --yes ",
		" ID\n", " "+s.proposal+"\n",
		"drain WORKER", "drain worker --pod-selector example.com/owner="+s.name,
		"WORKER", "worker",
		"127.0.0.1:8600", "127.0.0.1:"+s.followerPort,
		"ledger-follower-0 8600", "ledger-follower-0 "+s.followerPort,
	).Replace(lines)
}

// command returns the process for lines of the manual. It ends with ctx, with all its children.
func (s *site) command(ctx context.Context, lines string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", s.adapt(lines))
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "HOME="+s.dir+".home",
		"CHART="+filepath.Join(fixture.Root(s.t), "node/deploy/chart"),
		"AWS_CA_BUNDLE="+storeCertificate(), "PATH="+buildFolder(s.build)+"/bin:"+os.Getenv("PATH"))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (s *site) try(lines string) (string, error) {
	ctx, cancel := context.WithTimeout(s.ctx, waitLimit)
	defer cancel()
	out, err := s.command(ctx, lines).CombinedOutput()
	return string(out), err
}

// start runs lines beside the test. The result waits until they have succeeded.
func (s *site) start(lines string) (wait func() string) {
	var out string
	var err error
	var done sync.WaitGroup
	began := time.Now()
	done.Go(func() { out, err = s.try(lines) })
	return func() string {
		s.t.Helper()
		done.Wait()
		s.t.Logf("%s, %.0f s:\n%s\n%s", s.name, time.Since(began).Seconds(), lines, out)
		fixture.Check(s.t, err, s.name, lines)
		return out
	}
}

// forward runs the manual's lines for the way to the follower until the test ends. kubectl notices
// the end of a pod only with the next connection, for which a reader would repeat a command.
func (s *site) forward(lines string) {
	again := "until " + strings.TrimSpace(lines) + "; do sleep 2; done"
	fixture.Background(s.t, func(ctx context.Context) { _ = s.command(ctx, again).Run() })
	fixture.Background(s.t, func(ctx context.Context) {
		for ctx.Err() == nil {
			if c, err := net.Dial("tcp", "127.0.0.1:"+s.followerPort); err == nil {
				_ = c.Close()
			}
			time.Sleep(time.Second)
		}
	})
}

func (s *site) run(lines string) string {
	s.t.Helper()
	return s.start(lines)()
}

// refuse runs lines that must fail for a reason.
func (s *site) refuse(lines, reason string) {
	s.t.Helper()
	if out, err := s.try(lines); err == nil || !strings.Contains(out, reason) {
		s.t.Errorf("%s: %s: want a failure with %q, got %v:\n%s", s.name, lines, reason, err, out)
	}
}

// await repeats lines until they succeed.
func (s *site) await(lines string) {
	s.t.Helper()
	for deadline := time.Now().Add(waitLimit); ; time.Sleep(time.Second) {
		out, err := s.try(lines)
		if err == nil {
			return
		} else if time.Now().After(deadline) {
			s.t.Fatalf("%s waited in vain for %s: %v\n%s", s.name, lines, err, out)
		}
	}
}

// get returns a field of an object.
func (s *site) get(object, path string) string {
	s.t.Helper()
	return s.run("kubectl -n ledger get " + object + " -o jsonpath='" + path + "'")
}

// blocks returns the commands below a heading of a page, up to the next heading of any level.
func blocks(t *testing.T, page, heading string) []manual.Step {
	t.Helper()
	text, _, _ := strings.Cut(manual.Read(t, page).Section(t, heading).Text, "\n##")
	steps := manual.Page{Text: text}.Steps()
	if len(steps) == 0 {
		t.Fatalf("%s has no commands below %q", page, heading)
	}
	return steps
}

// runSection runs the commands below a heading of KUBERNETES.md.
func (g *group) runSection(heading string) {
	g.t.Helper()
	g.runBlocks(blocks(g.t, "KUBERNETES.md", heading)...)
}

var sitesComment = regexp.MustCompile(`(?m)^# (.*)\n`)

// runBlocks runs commands in which comments name the sites. The sites of one comment work at the
// same time. A block with a terminal of its own runs beside the following ones.
func (g *group) runBlocks(steps ...manual.Step) {
	g.t.Helper()
	for _, step := range steps {
		parts := sitesComment.Split(step.Script, -1)[1:]
		if len(parts) == 0 {
			g.t.Fatalf("no comment says who runs this:\n%s", step.Script)
		}
		if step.Terminal == "forward" {
			for _, s := range g.sites {
				s.forward(parts[0])
			}
			continue
		}
		var out string
		for i, comment := range sitesComment.FindAllStringSubmatch(step.Script, -1) {
			wait := g.startAt(strings.Split(comment[1], ", "), parts[i])
			if step.Terminal == "" {
				out += wait()
				continue
			}
			defer func() {
				if !g.t.Failed() {
					step.CheckWarnings(g.t, wait())
				}
			}()
		}
		fixture.Equal(g.t, step.Lacks(out), "", "the line that the output lacks")
		step.CheckWarnings(g.t, out)
	}
}

// startAt starts lines at some sites. The result waits for all of them, and returns their output.
func (g *group) startAt(names []string, lines string) (wait func() string) {
	var waits []func() string
	for _, s := range g.sites {
		if slices.Contains(names, s.name) {
			waits = append(waits, s.start(lines))
		}
	}
	return func() (out string) {
		g.t.Helper()
		for _, wait := range waits {
			out += wait()
		}
		if m := proposalState.FindStringSubmatch(out); m != nil {
			g.proposal = m[1]
			for _, s := range g.sites { // no reader types faster than a node replicates
				s.await("concordat gov show " + m[1] + " | grep " + m[2])
			}
		}
		return out
	}
}

// awaitHealth waits until each organisation finds all three nodes well.
func (g *group) awaitHealth() {
	g.t.Helper()
	for _, s := range g.sites {
		s.await(`out=$(concordat status) && [[ $out = *"3 of 3 alive"* ]] || { echo "$out"; false; }`)
	}
}

// volume returns the folder on the worker that is the volume of a claim.
func (s *site) volume(claim string) string {
	s.t.Helper()
	return filepath.Join(*state, "volumes", s.get("pvc/"+claim, "{.spec.volumeName}"))
}
