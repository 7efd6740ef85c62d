// folder.go brings a node's folder into line with the ledger, before the node starts.

package move

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/tools/founding"
	"concordat/node/tools/seeds"
	"concordat/node/transfer/catchup"
)

// Names in an organisation's folder.
const (
	// beforeFile is the way back, if members cancel or correct a move.
	beforeFile = founding.NodeDir + "/config.before-move.json"
	// bindFile has --bind by the new address. It concerns only this machine, and needs no vote.
	bindFile  = founding.NodeDir + "/move-bind.json"
	hintsFile = founding.NodeDir + "/ledger/" + catchup.SeatHintsName
)

// probeTimeout bounds one request or dial, and fetchTimeout how long the node's start is held up.
const probeTimeout, fetchTimeout = 3 * time.Second, 10 * time.Second

// Folder is the path of an organisation's folder.
type Folder string

// read returns nil for a file that cannot be read. The node reports those that it needs.
func (f Folder) read(name string) []byte {
	text, _ := textfile.ReadBounded(filepath.Join(string(f), name), textfile.MaxTextSize)
	return text
}

func (f Folder) write(name string, text []byte) error {
	return atomicfile.Write(filepath.Join(string(f), name), bytes.NewReader(text),
		atomicfile.Options{Mode: 0o644, DirSyncOptional: true})
}

// Operator returns the id of the folder's operator, "" if it has none.
func (f Folder) Operator() string {
	for _, dir := range []string{founding.NodeDir, "."} {
		if cert, err := keys.ParseCertPEM(f.read(dir + "/operator_cert.pem")); err == nil {
			return keys.CertID(cert.Raw)
		}
	}
	return ""
}

// SaveBind notes where the node is to listen once it has an address.
func (f Folder) SaveBind(address, bind string) error {
	if bind == "" && f.read(bindFile) == nil {
		return nil
	}
	return f.write(bindFile, encode(map[string]string{address: bind}))
}

// Prepare readies the folder of a node that does not run. It hands the node the known addresses,
// and carries out or undoes a move. note says what became of that. While no node answers, the
// configuration stays as it is. urls and cert add to what the node's own files say.
func (f Folder) Prepare(ctx context.Context, urls []string, cert []byte) (note string, err error) {
	ownCert := f.read(founding.NodeDir + "/service_cert.pem")
	book := seeds.Book{Seeds: urls}
	urls = book.URLs(f.readHints()...)
	if ownCert == nil || len(urls) == 0 { // the node has yet to found or join its service
		return "", nil
	}
	if err := f.writeHints(urls); err != nil {
		return "", err
	}
	service, err := client.New(client.Options{
		URL: strings.Join(urls, ","), ServiceCert: slices.Concat(cert, []byte("\n"), ownCert),
		Timeout: probeTimeout,
	})
	if err != nil {
		return "", err
	}
	defer service.Close()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	for _, url := range urls {
		node := service.At(url)
		state, err := Fetch(ctx, node)
		if err == nil && !seeds.IsRemoved(ctx, node) {
			return f.follow(state, probePlace)
		}
	}
	return "", nil // as after a power cut
}

func (f Folder) readHints() (urls []string) {
	for address := range strings.FieldsSeq(string(f.read(hintsFile))) {
		urls = append(urls, "https://"+address)
	}
	return urls
}

// writeHints is for a node that was off while all that it knew have moved.
func (f Folder) writeHints(urls []string) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Join(string(f), hintsFile)), 0o755); err != nil {
		return err
	}
	return f.write(hintsFile, []byte(strings.ReplaceAll(strings.Join(urls, "\n"), "https://", "")+"\n"))
}

// place says how an interface relates to this machine.
type place int

const (
	elsewhere place = iota // it cannot listen there
	unproven               // it can, but does not reach itself, as behind some NAT
	here
)

// probePlace listens as an interface would, and dials its published address.
func probePlace(i object) place {
	l, err := net.Listen("tcp", boundAt(i))
	if err != nil {
		return elsewhere
	}
	defer l.Close()
	out, err := net.DialTimeout("tcp", publishedAt(i), probeTimeout)
	if err != nil {
		return unproven
	}
	defer out.Close()
	_ = l.(*net.TCPListener).SetDeadline(time.Now().Add(probeTimeout)) // it is open
	in, err := l.Accept()
	if err != nil {
		return unproven
	}
	defer in.Close()
	return here
}

// follow makes the configuration fit the state. After a crash it can be repeated.
func (f Folder) follow(s *State, probe func(object) place) (note string, err error) {
	current := parseConfiguration(f.read(founding.NodeConfigFile))
	before, operator := parseConfiguration(f.read(beforeFile)), f.Operator()
	hasSeat := func(c configuration) bool {
		return c != nil && !slices.ContainsFunc(c.interfaces(), func(i object) bool {
			return !s.hasSeatAt(operator, publishedAt(i))
		})
	}
	switch m := s.MoveOf(operator); {
	case current == nil:
	case m != nil && current.interfaceAt(m.From) != nil:
		return f.carryOut(&m.Move, current, current, probe)
	case hasSeat(current):
		return "", os.RemoveAll(filepath.Join(string(f), beforeFile))
	case m != nil && before.interfaceAt(m.From) != nil:
		return f.carryOut(&m.Move, current, before, probe)
	case hasSeat(before):
		return "the move was cancelled: the node returns to " + publishedAt(before.interfaces()[0]),
			f.write(founding.NodeConfigFile, encode(current.withPlaceOf(before)))
	}
	return "", nil
}

// carryOut leaves the node where it is if this is the old machine, which may just have rebooted.
func (f Folder) carryOut(m *tables.Move, current, old configuration,
	probe func(object) place) (note string, err error) {
	var binds map[string]string
	_ = json.Unmarshal(f.read(bindFile), &binds) // without it the default counts
	to, err := founding.NewAddresses(m.Address, m.PeerAddress, binds[m.Address])
	if err != nil {
		return "", fmt.Errorf("the move that members accepted: %w", err)
	}
	next := current.withPlaceOf(old)
	next.relocate(m.From, to)
	found := probe(next.interfaceAt(m.Address))
	if found == elsewhere || found == unproven && probe(old.interfaceAt(m.From)) == here {
		return fmt.Sprintf("the node does not move yet, because this machine cannot serve %s: free that port, take this folder to that machine, or behind NAT repeat `concordat node move` with --bind", m.Address), nil
	}
	if err := f.write(beforeFile, encode(old)); err != nil {
		return "", err
	}
	return fmt.Sprintf("the node moves from %s to %s", m.From, m.Address),
		f.write(founding.NodeConfigFile, encode(next))
}
