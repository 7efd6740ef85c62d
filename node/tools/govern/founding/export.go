// export.go collects the files that an organisation's node, follower and backup job need on other
// machines. For Kubernetes the node's folder moves aside, so that no release starts a second node.

package founding

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"concordat/node/client/profile"
	"concordat/node/cluster/transfer/catchup"
	"concordat/node/host/config"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/govern/attempts"
)

// ExportDir has the node's folder of an organisation whose node runs in Kubernetes.
const ExportDir = "kubernetes"

// IsExported reports whether the node and the follower of a folder run in Kubernetes.
func IsExported(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, ExportDir, NodeDir))
	return err == nil
}

// ErrExported is the refusal to run a second node or follower.
var ErrExported = errors.New("the node and the follower of this folder run in Kubernetes, and a member must have only one of each: " +
	"to vote for the opening, run `concordat join " + acceptedFile + " --wait`; to run them here again, uninstall the release, and move " + ExportDir + "/" + NodeDir + " back, with the ledger of the pod's volume if no other node runs")

// Files has the content of files, by their names below an organisation's folder.
type Files map[string][]byte

// Names of files in the folders of pods.
const (
	// SeatHintsFile tells a node without a ledger where the other nodes are.
	SeatHintsFile = NodeDir + "/ledger/" + catchup.SeatHintsName
	// PinFile is the certificate of the service as it was founded.
	PinFile = serviceCertFile
	// FollowerDir and FollowerKeyFile are the follower's folder and its own key.
	FollowerDir, FollowerKeyFile = followerDir, followerDir + "_privk.pem"
	// AuditDir has the audited copy of a backup while a node's pod restores that. It is in the
	// node's folder, since only that has room for a ledger.
	AuditDir = NodeDir + "/restoring/follower"
)

// ReadNodeConfig returns the configuration of the folder's node, parsed and as it is written.
func (f *Folder) ReadNodeConfig() (*config.Node, map[string]any, error) {
	text, err := readFile(f.path(NodeConfigFile))
	if err != nil {
		return nil, nil, err
	}
	c, _, err := config.Read(text)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", NodeConfigFile, err)
	}
	document, err := config.ReadDocument(text)
	return c, document, err
}

// MainBind returns where a node listens for clients and members.
func MainBind(c *config.Node) string { return mainInterface(c.Network.RPC).Bind }

// IsOfRole reports whether the folder was made from PublicPart, and so has no key of the member.
func (f *Folder) IsOfRole() bool {
	return f.Profile.RecoveryKey == "" && f.Profile.Signer == "" && !f.exists(memberKeyFile) &&
		f.Profile.MemberKey == f.path(memberKeyFile)
}

// InPod returns the addresses with the binds of a pod, whose own address changes at each start.
func (a Addresses) InPod() (Addresses, error) {
	for _, bind := range []*string{&a.rpcBind, &a.peerBind} {
		if _, port, _ := net.SplitHostPort(*bind); !config.IsWildcardAddress(*bind) {
			*bind = net.JoinHostPort("0.0.0.0", port)
		}
	}
	if a.rpcBind == a.peerBind {
		return a, fmt.Errorf("in a pod, clients and other nodes cannot share %s: give one of them another port in a bind_address of %s", a.rpcBind, NodeConfigFile)
	}
	return a, nil
}

// Export moves the node's folder aside, unless that is done, and gives the node these binds and
// names.
func (f *Folder) Export(at Addresses) error {
	c, document, err := f.ReadNodeConfig()
	if err != nil {
		return err
	}
	if _, err := f.readNamedFiles(c); err != nil {
		return err
	}
	placeNode(document, at)
	text := encodeFile(document)
	if _, _, err := config.Read(text); err != nil {
		return fmt.Errorf("%s, as a pod needs it: %w", NodeConfigFile, err)
	}
	if !IsExported(f.dir) {
		if err := os.MkdirAll(f.path(ExportDir), 0o700); err != nil {
			return err
		}
		if err := os.Rename(f.path(NodeDir), f.path(path.Join(ExportDir, NodeDir))); err != nil {
			return err
		}
	}
	return f.replaceFile(NodeConfigFile, text)
}

// placeNode changes a valid configuration.
func placeNode(document object, at Addresses) {
	section := func(parent object, name string) object {
		if _, ok := parent[name].(object); !ok {
			parent[name] = object{}
		}
		return parent[name].(object)
	}
	network := section(document, "network")
	peer := section(network, "node_to_node_interface")
	peer["published_address"], peer["bind_address"] = at.Peer, at.peerBind
	rpc, _ := mainInterface(section(network, "rpc_interfaces")).(object)
	rpc["published_address"], rpc["bind_address"] = at.RPC, at.rpcBind

	certificate := section(document, "node_certificate")
	names, _ := certificate["subject_alt_names"].([]any)
	wanted, _ := at.certificateSection(0)["subject_alt_names"].([]string)
	for i, name := range wanted { // the first is the published host, which a list may leave out
		if !slices.Contains(names, any(name)) && (i > 0 || len(names) == 0) {
			names = append(names, name)
			certificate["subject_alt_names"] = names
		}
	}
}

// readNamedFiles reads what a configuration names for the node to read. It takes nothing from
// outside the node's folder, where the member's keys are.
func (f *Folder) readNamedFiles(c *config.Node) (Files, error) {
	start := &c.Command.Start
	names := slices.Concat([]string{
		c.Operator.Cert, c.Operator.Key, c.NodeDataFile, c.ServiceDataFile,
	}, start.Constitution, start.Operators)
	for _, m := range start.Members {
		names = append(names, m.Cert, m.EncryptionKey, m.Data)
	}
	files := Files{}
	for _, name := range names {
		if name == "" {
			continue
		}
		if name = path.Clean(name); !strings.HasPrefix(name, NodeDir+"/") {
			return nil, fmt.Errorf("%s names %s, which no export would have: move that file into %s/, and name it there", NodeConfigFile, name, NodeDir)
		}
		if err := addFile(files, name, f.path(name)); err != nil {
			return nil, err
		}
	}
	return files, nil
}

func addFile(to Files, name, from string) (err error) {
	to[name], err = readFile(from)
	return err
}

// NodePart returns the files with which the folder's node starts on an empty disk. They have no
// instruction. urls are the known addresses of the service.
func (f *Folder) NodePart(urls []string) (Files, error) {
	c, document, err := f.ReadNodeConfig()
	if err != nil {
		return nil, err
	}
	files, err := f.readNamedFiles(c)
	if err != nil {
		return nil, err
	}
	files[NodeConfigFile] = encodeFile(document)
	if trusted := f.TrustedCert(); trusted != nil {
		files[NodeTrustFile] = trusted
	} else if own, err := readFile(f.path(NodeTrustFile)); err == nil {
		files[NodeTrustFile] = own
	}
	own := mainInterface(c.Network.RPC).Published
	if others := otherAddresses(urls, own); len(others) > 0 {
		files[SeatHintsFile] = encodeHints(others)
	}
	return files, nil
}

// PublicPart returns the profile and the files that it names, without any private key. memory is
// the folder of its follower.
func (f *Folder) PublicPart(urls []string, memory string) (Files, error) {
	p := profile.Profile{
		Name: f.Profile.Name, URLs: urls, ServiceCert: serviceCertFile, Allow: f.Profile.Allow,
		// As under systemd, the profile names a voting key that is not there.
		MemberCert: memberCertFile, MemberKey: memberKeyFile, Memory: memory,
	}
	files := Files{
		CardFile(p.Name): f.Card.Marshal(), memberCertFile: []byte(f.Card.MemberCert),
		operatorCertFile: []byte(f.Card.OperatorCert),
	}
	if filepath.Base(f.Profile.ServiceCert) == AuthorityFile {
		p.ServiceCert = AuthorityFile
	}
	if trusted := f.TrustedCert(); trusted != nil {
		files[p.ServiceCert] = trusted
	}
	if f.Profile.Invitation != "" {
		p.Invitation = acceptedFile
		if err := addFile(files, acceptedFile, f.Profile.Invitation); err != nil {
			return nil, err
		}
		// A folder that has pinned nothing lacks this file.
		if text, err := readFile(f.path(attempts.FileName)); err == nil {
			files[attempts.FileName] = text
		}
	}
	text, err := json.MarshalIndent(p, "", "  ")
	files[profile.FolderFile] = text
	return files, err
}

// FollowerKeys returns the follower's own key, and one that waits to take its place. Before the
// opening it makes the key that the member is going to name.
func (f *Folder) FollowerKeys() (Files, error) {
	if file := followerkeys.FileOf(f.FollowerDir()); !file.Exists() && !f.IsComplete() {
		if _, err := file.Generate(""); err != nil {
			return nil, err
		}
	}
	return f.readFollowerKeys()
}

// FollowerDir returns the path of the folder that the profile has for the follower.
func (f *Folder) FollowerDir() string { return cmp.Or(f.Profile.Memory, f.path(followerDir)) }

func (f *Folder) readFollowerKeys() (Files, error) {
	files, names := Files{}, followerkeys.File(FollowerKeyFile).Names()
	for i, from := range followerkeys.FileOf(f.FollowerDir()).Names() {
		if err := addFile(files, names[i], from); errors.Is(err, fs.ErrNotExist) {
			delete(files, names[i])
		} else if err != nil {
			return nil, err
		}
	}
	return files, nil
}
