package sandbox

import (
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"concordat/ledger/base/foreign"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/operate/nodeproc"
)

// Folders of a workspace, with CCF's names: a shared one, and one for each node.
const (
	commonDir  = "sandbox_common"
	nodePrefix = "sandbox_"
)

// certValidityDays is the validity of the certificates made here.
const certValidityDays = 365

func nodeDir(workspace string, node int) string {
	return filepath.Join(workspace, nodePrefix+strconv.Itoa(node))
}

// parseNodeDir returns the node that a folder of the workspace belongs to.
func parseNodeDir(name string) (int, bool) {
	number, ok := strings.CutPrefix(name, nodePrefix)
	n, err := strconv.Atoi(number)
	return n, ok && err == nil && n >= 0 && strconv.Itoa(n) == number
}

// isOwn reports whether a name in a workspace is one that a sandbox makes.
func isOwn(name string) bool {
	_, isNodes := parseNodeDir(name)
	return isNodes || name == commonDir
}

// OwnFolders returns the paths of the folders that a sandbox has made in a workspace.
func OwnFolders(workspace string) (paths []string) {
	entries, _ := foreign.ReadDir(workspace) // Start reports a workspace that cannot be read
	for _, e := range entries {
		if isOwn(e.Name()) {
			paths = append(paths, filepath.Join(workspace, e.Name()))
		}
	}
	return paths
}

// EntriesWith returns the names in a workspace that are, or hold, one of these files, except the
// sandbox's own folders. Projects for CCF keep inputs of their sandbox there.
func EntriesWith(workspace string, files []string) (names []string) {
	root, errRoot := filepath.Abs(workspace)
	for _, file := range files {
		path, err := filepath.Abs(file)
		below, isBelow := strings.CutPrefix(path, root+string(filepath.Separator))
		name, _, _ := strings.Cut(below, string(filepath.Separator))
		if errRoot == nil && err == nil && isBelow && !isOwn(name) {
			names = append(names, name)
		}
	}
	return names
}

// claimWorkspace makes the workspace, or empties that of an earlier sandbox, but for the kept
// names. It does not touch a running one, nor any other folder.
func claimWorkspace(dir string, kept []string) error {
	entries, err := foreign.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return os.MkdirAll(filepath.Join(dir, commonDir), 0o755)
	}
	if err != nil {
		return err
	}
	entries = slices.DeleteFunc(entries,
		func(e os.DirEntry) bool { return slices.Contains(kept, e.Name()) })
	for _, e := range entries {
		if !isOwn(e.Name()) {
			return fmt.Errorf("workspace %s holds %s, which no sandbox made: name another --workspace", dir, e.Name())
		}
		if err := checkStopped(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	for _, e := range entries {
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return os.MkdirAll(filepath.Join(dir, commonDir), 0o755)
}

// checkStopped returns an error if a node serves from a folder of a workspace.
func checkStopped(dir string) error {
	if pid, address := findRunningNode(dir); pid != 0 {
		return fmt.Errorf("workspace %s is in use by the node at %s (PID %d): stop that service, or name another --workspace, and another --http-port", filepath.Dir(dir), address, pid)
	}
	return nil
}

// findRunningNode returns the process and address of the node that serves from a folder; 0 for
// none. A killed node leaves both files. Another process may have its number or its port by now,
// but hardly both.
func findRunningNode(dir string) (pid int, address string) {
	text, err := textfile.ReadBounded(filepath.Join(dir, pidFile), textfile.MaxTextSize)
	if err != nil {
		return 0, ""
	}
	pid, err = strconv.Atoi(string(text))
	if err != nil || pid <= 0 || hasExited(pid) {
		return 0, ""
	}
	if address, err = nodeproc.ReadAddress(dir, rpcInterface); err != nil || !isListening(address) {
		return 0, ""
	}
	return pid, address
}

// hasExited reports whether no process has this number. A system that cannot tell has one.
func hasExited(pid int) bool {
	p, err := os.FindProcess(pid)
	return err != nil || errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}

func (s *Sandbox) makeKeys() error {
	newMember := keys.NewMember
	if s.opts.HasSafeDefaults {
		newMember = keys.NewHybridMember
	}
	for i := range s.opts.Members {
		name := fmt.Sprintf("member%d", i)
		m, err := newMember(rand.Reader, name, keys.ValidForDays(time.Now(), certValidityDays))
		if err != nil {
			return err
		}
		files := map[string][]byte{
			"_cert.pem": m.Cert, "_privk.pem": m.Key, "_enc_privk.pem": m.EncryptionKey,
			"_enc_pubk.pem": m.EncryptionPublic,
		}
		if err := s.writeKeyFiles(name, files); err != nil {
			return err
		}
		member, err := client.NewMember(m.Cert, m.Key)
		if err != nil {
			return err
		}
		s.members = append(s.members, member)
	}
	for i := range s.opts.Users {
		name := fmt.Sprintf("user%d", i)
		key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P384(), name,
			keys.ValidForDays(time.Now(), certValidityDays))
		if err != nil {
			return err
		}
		private, err := key.PEM()
		if err != nil {
			return err
		}
		if err := s.writeKeyFiles(name, map[string][]byte{
			"_cert.pem": cert, "_privk.pem": private,
		}); err != nil {
			return err
		}
	}
	return nil
}

func (s *Sandbox) writeKeyFiles(name string, files map[string][]byte) error {
	for suffix, content := range files {
		if err := os.WriteFile(s.commonPath(name+suffix), content, 0o600); err != nil {
			return err
		}
	}
	return nil
}
