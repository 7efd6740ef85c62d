// exported.go remembers what the last export gave to an organisation's other machines, and finds
// what they lack since. Those machines learn all else from the ledger.

package founding

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"

	"concordat/governance/tables"
	"concordat/ledger/base/foreign"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/follow/followerkeys"
)

// UnitsDir has the exports of an organisation whose node and follower run under systemd.
const UnitsDir = "systemd"

// exportRecordFile is in ExportDir or UnitsDir. A folder that 0.6.0 exported has none.
const exportRecordFile = "exported.json"

// HasUnits reports whether the node and the follower of a folder run under systemd, from exports.
func HasUnits(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, UnitsDir, exportRecordFile))
	return err == nil
}

var errHasUnits = errors.New("the node and the follower of this folder run under systemd, and a member must have only one of each: " +
	"start their units; to run them here again, stop and disable those units, copy node/ and follower/ back from their servers, since older copies here would undo transactions, and only then remove " + UnitsDir + "/ and follower_remote/")

// CheckRunsHere returns an error if the node and the follower of a folder run from an export.
func CheckRunsHere(dir string) error {
	switch {
	case IsExported(dir):
		return ErrExported
	case HasUnits(dir):
		return errHasUnits
	}
	return nil
}

// ExportCommand returns the command that renews the export of a folder, "" if it has none.
func ExportCommand(dir string) string {
	switch {
	case IsExported(dir):
		return "concordat kubernetes export"
	case HasUnits(dir):
		return "concordat systemd export"
	}
	return ""
}

// exportRecord has digests of what an export contains.
type exportRecord struct {
	// Authorities are the ids of the keys in ca_cert.pem.
	Authorities []string `json:"authorities"`
	Operator    string   `json:"operator"`
	Keys        string   `json:"keys"`
	Config      string   `json:"config"`
	URLs        []string `json:"urls"`
	// OutdatedNode is the id of the node that ran when an export had a new operator's key. Each
	// start of a node has another id, so the node has the old key for as long as that one runs.
	OutdatedNode string `json:"outdated_node,omitempty"`
}

// DigestKeys returns a text that changes when an organisation replaces a key of its roles.
func DigestKeys(card *Card, followerKeys Files) string {
	text := []byte(card.MemberCert + card.OperatorCert)
	for _, name := range slices.Sorted(maps.Keys(followerKeys)) {
		text = append(text, followerKeys[name]...)
	}
	return shortDigest(text)
}

func shortDigest(text []byte) string { return fmt.Sprintf("%.16x", sha256.Sum256(text)) }

// describeExport returns the record of an export that is made now.
func (f *Folder) describeExport(urls []string) exportRecord {
	r := exportRecord{Operator: f.Card.operatorID(), URLs: urls}
	certs, _ := keys.ParseCertsPEM(f.TrustedCert()) // none before the founding
	for _, cert := range certs {
		r.Authorities = append(r.Authorities, keys.CertKeyID(cert))
	}
	followerKeys, _ := f.readFollowerKeys() // an export reports files that cannot be read
	r.Keys = DigestKeys(f.Card, followerKeys)
	if _, document, err := f.ReadNodeConfig(); err == nil {
		r.Config = shortDigest(encodeFile(document))
	}
	return r
}

func (f *Folder) exportRecordName() string {
	if IsExported(f.dir) {
		return path.Join(ExportDir, exportRecordFile)
	}
	return path.Join(UnitsDir, exportRecordFile)
}

// readExportRecord returns nil for a record that is missing or damaged.
func (f *Folder) readExportRecord() (r *exportRecord) {
	if text, err := readFile(f.path(f.exportRecordName())); err != nil ||
		json.Unmarshal(text, &r) != nil {
		return nil
	}
	return r
}

// RecordExport notes an export of the folder as it is now. urls are the addresses in that export,
// and runningNode is the id of the organisation's node, "" if it does not answer.
func (f *Folder) RecordExport(urls []string, runningNode string) error {
	r := f.describeExport(urls)
	if last := f.readExportRecord(); last != nil && last.Operator != r.Operator {
		r.OutdatedNode = runningNode
	} else if last != nil {
		r.OutdatedNode = last.OutdatedNode
	}
	return f.replaceFile(f.exportRecordName(), encodeFile(r))
}

// ExportState has the last export of a folder, beside the one that it would make now.
type ExportState struct {
	// Command renews the export.
	Command string
	// IsOfPods is false for systemd.
	IsOfPods bool
	// HasKeyringCopy is set if the node or the follower has left a keyring in the folder.
	HasKeyringCopy bool

	last *exportRecord // nil if it is unknown
	next exportRecord
}

// ReadExportState returns nil for a folder whose node and follower run in it.
func (f *Folder) ReadExportState() *ExportState {
	command := ExportCommand(f.dir)
	if command == "" {
		return nil
	}
	return &ExportState{
		Command: command, HasKeyringCopy: len(f.ListKeyringCopies()) > 0,
		IsOfPods: IsExported(f.dir), last: f.readExportRecord(), next: f.describeExport(nil),
	}
}

// ListKeyringCopies returns the folders of the node's and the follower's keyring that have files.
func (f *Folder) ListKeyringCopies() (dirs []string) {
	for _, name := range []string{NodeDir + "/keyring", followerDir + "/keyring"} {
		if files, _ := foreign.ReadDir(f.path(name)); len(files) > 0 {
			dir, _ := filepath.Rel(f.dir, f.path(name)) // it is below the folder
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// InForce is what a service has now.
type InForce struct {
	// Authority is the PEM certificate of the newest authority, "" if there is none.
	Authority string
	// IsOverlapping is set while the former authority lasts beside it.
	IsOverlapping bool
	// URLs and NodeIDs are those of the trusted nodes.
	URLs, NodeIDs []string
}

// LacksAuthority reports whether the export has only earlier authorities than the service.
func (e *ExportState) LacksAuthority(s InForce) bool {
	if e.last == nil {
		return s.IsOverlapping
	}
	return s.Authority != "" && !slices.Contains(e.last.Authorities, keyID([]byte(s.Authority)))
}

// ListLacks returns what the last export lacks, each as the object of a sentence.
func (e *ExportState) ListLacks(s InForce) (list []string) {
	if e.LacksAuthority(s) {
		list = append(list, "the service's present certificate authority")
	}
	if e.last == nil {
		return list
	}
	if e.last.Keys != e.next.Keys {
		list = append(list, "your new keys")
	}
	if e.last.Config != e.next.Config {
		list = append(list, "the changes of your node's configuration")
	}
	// A pod that loses its volume starts from the export, and no person is there to renew that.
	isUnknown := func(url string) bool { return !slices.Contains(e.last.URLs, url) }
	if e.IsOfPods && slices.ContainsFunc(s.URLs, isUnknown) {
		list = append(list, "the address of a node")
	}
	return list
}

// AwaitsInstallation reports whether the node still runs with the key from before the last export.
func (e *ExportState) AwaitsInstallation(s InForce) bool {
	return e.last != nil && slices.Contains(s.NodeIDs, e.last.OutdatedNode)
}

// IsExportUnchanged reports whether the servers of a folder would get nothing new from an export,
// as far as the folder and the id of its running node tell.
func (f *Folder) IsExportUnchanged(runningNode string) bool {
	last, next := f.readExportRecord(), f.describeExport(nil)
	return last != nil && runningNode != "" && runningNode != last.OutdatedNode &&
		slices.Equal(last.Authorities, next.Authorities) && last.Keys == next.Keys &&
		last.Config == next.Config
}

// CheckFollowerKey returns an error if the folder has a key of the follower, and the open service
// names another. An export would put the ended key in the place of the one in force.
func (f *Folder) CheckFollowerKey(ctx context.Context) error {
	file := followerkeys.FileOf(f.FollowerDir())
	if !file.Exists() || !f.IsComplete() {
		return nil
	}
	url := f.FindOpenNode(ctx)
	c, err := client.New(client.Options{URL: url, ServiceCert: f.TrustedCert()})
	if url == "" || err != nil {
		return nil // an installation keeps the key that it replaces
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if named, err := c.FollowerKey(ctx, f.Card.MemberID()); err == nil && named.Cert != "" {
		if _, err := file.Load(named.Cert); err != nil {
			return fmt.Errorf("%s is not the key that your member has named for its follower: copy that key here from the follower's server, or name a new one with `concordat gov follower-key`", filepath.Base(string(file)))
		}
	}
	return nil
}

// FetchRunningNode returns the id of the folder's node if that serves in the open service, else "".
func (f *Folder) FetchRunningNode(ctx context.Context) string {
	at, err := f.NodeAddresses()
	if err != nil || !isOpenAt(ctx, "https://"+at.RPC, f.TrustedCert()) {
		return ""
	}
	c, err := client.New(client.Options{URL: "https://" + at.RPC, ServiceCert: f.TrustedCert()})
	if err != nil {
		return ""
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var self struct {
		ID     string `json:"node_id"`
		Status tables.NodeStatus
	}
	if c.GetJSON(ctx, "/node/network/nodes/self", &self) != nil ||
		self.Status != tables.NodeTrusted {
		return ""
	}
	return self.ID
}
