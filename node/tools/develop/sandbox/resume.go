// resume.go goes on with the service of a workspace, by an ordinary recovery: the first node reads
// the best ledger, the others join, and the members vote and submit their shares. It deletes no
// ledger, and takes the previous identity from the best one, so it may be interrupted anywhere.

package sandbox

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/operate/nodeproc"
	"concordat/node/tools/recover/recoveryplan"
)

const (
	// previousFile is the certificate of the service before, in the folder of the first node.
	previousFile = "previous_service_cert.pem"
	// resumeTimeout is long, since each node reads the whole ledger.
	resumeTimeout = 30 * time.Minute
)

// Resume starts the service of a lasting sandbox again, and deploys the app if it has changed. The
// workspace's Record, and not the options, has the numbers of nodes, members and users.
func Resume(ctx context.Context, o Options) (*Sandbox, error) {
	r, err := ReadRecord(o.Workspace)
	if err != nil {
		return nil, err
	}
	o.Nodes, o.Members, o.Users, o.Lasting = r.Nodes, r.Members, r.Users, true
	s := &Sandbox{opts: o, record: r}
	if o.App != nil {
		if s.app, err = o.App(); err != nil {
			return nil, err
		}
	}
	best, err := s.prepareWorkspace(ctx)
	if err != nil {
		return nil, err
	}
	o.Progress("resuming the service in %s after transaction %s", o.Workspace, best.LastSigned)
	if err := s.recoverService(ctx, best.Service.Certificate); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	if s.app != nil && s.app.Hash() != r.AppHash {
		o.Progress("deploying the changed app")
		err = s.Deploy(ctx, s.app)
	} else {
		err = s.recordApp(s.app)
	}
	if err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// prepareWorkspace gives the first node the folder with the best ledger, and returns that.
func (s *Sandbox) prepareWorkspace(ctx context.Context) (*recoveryplan.Copy, error) {
	entries, err := foreign.ReadDir(s.opts.Workspace)
	if err != nil {
		return nil, err
	}
	var dirs []string
	unused := 0
	for _, e := range entries {
		if k, ok := parseNodeDir(e.Name()); ok {
			dirs, unused = append(dirs, nodeDir(s.opts.Workspace, k)), max(unused, k+1)
			if err := checkStopped(nodeDir(s.opts.Workspace, k)); err != nil {
				return nil, err
			}
		}
	}
	best, err := findBestCopy(ctx, dirs)
	if err != nil {
		return nil, fmt.Errorf("%s has no ledger to resume from: %w", s.opts.Workspace, err)
	}
	for _, dir := range dirs {
		for _, name := range []string{
			pidFile, certFile, nodeproc.AddressesFile, commonDir, mountSource,
		} {
			if err := os.Remove(filepath.Join(dir, name)); err != nil &&
				!errors.Is(err, os.ErrNotExist) {
				return nil, err
			}
		}
	}
	return best, swapDirs(best.Dir, nodeDir(s.opts.Workspace, 0), nodeDir(s.opts.Workspace, unused))
}

// findBestCopy reads the ledgers of some nodes. A node that had only begun to join has none.
func findBestCopy(ctx context.Context, dirs []string) (*recoveryplan.Copy, error) {
	var copies []*recoveryplan.Copy
	reason := errors.New("it has no node")
	for _, dir := range dirs {
		p, err := recoveryplan.Survey(ctx, []string{dir}, recoveryplan.Options{})
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil:
			reason = err
		case p.Best == nil || p.Best.Service == nil || p.Best.SnapshotOnly:
			reason = fmt.Errorf("`concordat recover plan %s` says why", dir)
		default:
			copies = append(copies, p.Best)
		}
	}
	if len(copies) == 0 {
		return nil, reason
	}
	return recoveryplan.Choose(copies).Best, nil
}

// swapDirs exchanges two folders. The second one may be missing, and spare is also the name of a
// node's folder, so that a crash hides no ledger.
func swapDirs(a, b, spare string) error {
	switch {
	case a == b:
		return nil
	case !fileExists(b):
		return os.Rename(a, b)
	}
	for _, move := range [][2]string{{b, spare}, {a, b}, {spare, a}} {
		if err := os.Rename(move[0], move[1]); err != nil {
			return err
		}
	}
	return nil
}

// recoverService does the operators' work first, then the consortium's.
func (s *Sandbox) recoverService(ctx context.Context, previous string) error {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	if err := s.startRecoveryNodes(ctx, previous); err != nil {
		return err
	}
	c, err := s.ClientAt(s.nodes[0])
	if err != nil {
		return err
	}
	defer c.Close()
	names, err := s.loadMembers(ctx, c)
	if err != nil {
		return err
	}
	s.opts.Progress("members vote and submit their shares")
	if err := s.PassProposal(ctx, s.nodes[0], Action{"transition_service_to_open", map[string]any{
		"previous_service_identity": previous, "next_service_identity": string(s.serviceCert),
	}}); err != nil {
		return err
	}
	if err := s.submitShares(ctx, c, names); err != nil {
		return err
	}
	return s.awaitOpen(ctx)
}

// startRecoveryNodes starts all nodes. The service is not open yet, so it trusts them at once.
func (s *Sandbox) startRecoveryNodes(ctx context.Context, previous string) error {
	err := s.startFirstNode(ctx, func(dir string) (map[string]any, error) {
		return map[string]any{
			"type": "Recover", "service_certificate_file": s.commonPathForNode("service_cert.pem"),
			"recover": map[string]any{
				"previous_service_identity_file":            previousFile,
				"initial_service_certificate_validity_days": certValidityDays,
			},
		}, os.WriteFile(filepath.Join(dir, previousFile), []byte(previous), 0o644)
	})
	for err == nil {
		err = s.awaitState(ctx, s.nodes[len(s.nodes)-1], "PartOfPublicNetwork")
		if err != nil || len(s.nodes) >= s.opts.Nodes {
			break
		}
		_, err = s.Add(ctx, s.nodes[0])
	}
	return err
}

// loadMembers loads the active members whose keys are in the workspace, also those that joined
// later. It returns with what the names of their files begin.
func (s *Sandbox) loadMembers(ctx context.Context, c *client.Client) (names []string, err error) {
	rows, err := c.Members(ctx)
	if err != nil {
		return nil, err
	}
	files, err := foreign.ReadDir(s.commonPath(""))
	if err != nil {
		return nil, err
	}
	for _, file := range files {
		name, ok := strings.CutSuffix(s.commonPath(file.Name()), "_cert.pem")
		if !ok {
			continue
		}
		m, err := client.LoadMember(name+"_cert.pem", name+"_privk.pem")
		if err == nil && !slices.Contains(s.MemberIDs(), m.ID) &&
			slices.ContainsFunc(rows, func(row client.MemberInfo) bool {
				return row.ID == m.ID && row.Status == "Active"
			}) {
			s.members, names = append(s.members, m), append(names, name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("%s has the keys of no active member", s.commonPath(""))
	}
	return names, nil
}

// submitShares submits as many shares as the service needs.
func (s *Sandbox) submitShares(ctx context.Context, c *client.Client, names []string) error {
	for i, m := range s.members {
		encrypted, err := c.EncryptedShare(ctx, m.ID)
		if client.NotThere(err) || !fileExists(names[i]+"_enc_privk.pem") {
			continue
		} else if err != nil {
			return err
		}
		share, err := decryptShare(names[i]+"_enc_privk.pem", encrypted.Share)
		if err != nil {
			return fmt.Errorf("%s_enc_privk.pem: %w", names[i], err)
		}
		submitted, err := c.SubmitShare(ctx, m, share)
		if err != nil || submitted.Missing() == 0 {
			return err
		}
	}
	return fmt.Errorf("%s has the recovery keys of too few members", s.commonPath(""))
}

func decryptShare(keyFile string, encrypted []byte) ([]byte, error) {
	text, err := textfile.ReadBounded(keyFile, textfile.MaxTextSize)
	if err != nil {
		return nil, err
	}
	key, err := keys.ParseEncryptionKeyPEM(text)
	if err != nil {
		return nil, err
	}
	return key.Decrypt(encrypted)
}
