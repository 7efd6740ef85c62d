// folder.go brings a node's folder into line with the ledger, before the node starts.

package move

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"concordat/governance/tables"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/silence"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client"
	"concordat/node/cluster/transfer/catchup"
	"concordat/node/tools/govern/founding"
	"concordat/node/tools/operate/ownnode"
	"concordat/node/tools/operate/seeds"
)

// Names in an organisation's folder.
const (
	// beforeFile is the way back, if members cancel or correct a move.
	beforeFile = founding.NodeDir + "/config.before-move.json"
	// bindFile has --bind by the new address. It concerns only this machine, and needs no vote.
	bindFile  = founding.NodeDir + "/move-bind.json"
	hintsFile = founding.NodeDir + "/ledger/" + catchup.SeatHintsName
	// nodeCertFile has the key of the node's last start.
	nodeCertFile = founding.NodeDir + "/nodecert.pem"
)

const (
	// probeTimeout bounds a dial of this machine's own address, and the wait for its arrival.
	probeTimeout = 3 * time.Second
	// headStart is how long one node is asked alone, and silenceTimeout how long it may be silent.
	headStart, silenceTimeout = time.Second, 6 * time.Second
	// fetchTimeout bounds how long nodes that do answer can hold up the start of this one.
	fetchTimeout = 30 * time.Second
)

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

// Outcome is what became of a move.
type Outcome struct {
	Note string // "" if there is nothing to say
	// Trial is nil unless it is unknown whether this is the old machine or the new one.
	Trial *Trial
}

// Prepare readies the folder of a node that does not run. It hands the node the known addresses,
// and carries out or undoes a move. While no node answers, the configuration stays as it is. urls
// and cert add to what the node's own files say.
func (f Folder) Prepare(ctx context.Context, urls []string, cert []byte) (Outcome, error) {
	ownCert := f.read(founding.NodeDir + "/service_cert.pem")
	book := seeds.Book{Seeds: urls}
	urls = book.URLs(f.readHints()...)
	if ownCert == nil || len(urls) == 0 { // the node has yet to found or join its service
		return Outcome{}, nil
	}
	if err := f.writeHints(urls); err != nil {
		return Outcome{}, err
	}
	return f.followLedger(ctx, urls, slices.Concat(cert, []byte("\n"), ownCert), probePlace)
}

// PrepareForServer is Prepare for a folder that is about to be exported. Its node will run where
// members have accepted it, whatever this machine can serve. It returns the Outcome's Note.
func (f Folder) PrepareForServer(ctx context.Context, urls []string, cert []byte) (string, error) {
	stay := func(object) place { return here }
	outcome, err := f.followLedger(ctx, slices.Clone(urls), cert, stay)
	return outcome.Note, err
}

func (f Folder) followLedger(ctx context.Context, urls []string, cert []byte,
	probe func(object) place) (Outcome, error) {
	own := ownnode.InFolder(string(f))
	urls = slices.DeleteFunc(urls, func(url string) bool { return ownnode.HasURL(own, url) })
	if len(urls) == 0 {
		return Outcome{}, nil
	}
	service, err := client.New(client.Options{URL: strings.Join(urls, ","), ServiceCert: cert})
	if err != nil {
		return Outcome{}, err
	}
	defer service.Close()
	state := fetchFromAny(ctx, service, urls)
	if state == nil {
		return Outcome{}, nil // as after a power cut
	}
	outcome, err := f.follow(state, probe)
	if outcome.Trial != nil {
		outcome.Trial.service, outcome.Trial.urls = service, urls
	}
	return outcome, err
}

// fetchFromAny returns the state as the first node has it that answers and is not removed, or nil.
// It gives each node a head start, and then asks the next one too, since dead machines are silent.
func fetchFromAny(ctx context.Context, service *client.Client, urls []string) *State {
	var all sync.WaitGroup
	defer all.Wait()
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	results := make(chan *State, len(urls))
	for asked, ended := 0, 0; ended < len(urls); {
		if asked < len(urls) {
			node := service.At(urls[asked])
			all.Go(func() { results <- fetchUnlessRemoved(ctx, node) })
			asked++
		}
		select {
		case state := <-results:
			if state != nil {
				return state
			}
			ended++
		case <-time.After(headStart):
		}
	}
	return nil
}

func fetchUnlessRemoved(ctx context.Context, node *client.Client) *State {
	ctx, timer := silence.WithTimeout(ctx, silenceTimeout)
	defer timer.Stop()
	state, err := Fetch(ctx, node)
	if err != nil || seeds.IsRemoved(ctx, node) || ctx.Err() != nil {
		return nil
	}
	return state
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

// probePlace listens as an interface would, and sends a token to its published address. Others may
// connect meanwhile, and another machine may answer there.
func probePlace(i object) place {
	l, err := net.Listen("tcp", boundAt(i))
	if err != nil {
		return elsewhere
	}
	defer l.Close()
	out, err := dial.Dialer{Timeout: probeTimeout}.Dial("tcp", publishedAt(i))
	if err != nil {
		return unproven
	}
	defer out.Close()
	token, deadline := rand.Text(), time.Now().Add(probeTimeout)
	if _, err := io.WriteString(out, token); err != nil {
		return unproven
	}
	_ = l.(*net.TCPListener).SetDeadline(deadline) // it is open
	for {
		in, err := l.Accept()
		if err != nil {
			return unproven
		}
		got := make([]byte, len(token))
		_ = in.SetDeadline(deadline) // it is open
		_, _ = io.ReadFull(in, got)  // a part is not the token
		_ = in.Close()               // nothing was written
		if string(got) == token {
			return here
		}
	}
}

// follow makes the configuration fit the state. After a crash it can be repeated.
func (f Folder) follow(s *State, probe func(object) place) (Outcome, error) {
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
		return Outcome{}, os.RemoveAll(filepath.Join(string(f), beforeFile))
	case m != nil && before.interfaceAt(m.From) != nil:
		return f.carryOut(&m.Move, current, before, probe)
	case hasSeat(before):
		note := "the move was cancelled: the node returns to " + publishedAt(before.interfaces()[0])
		return Outcome{Note: note}, f.writePlace(before)
	}
	return Outcome{}, nil
}

// writePlace gives the node's configuration the addresses and names of another one.
func (f Folder) writePlace(other configuration) error {
	current := parseConfiguration(f.read(founding.NodeConfigFile))
	if current == nil {
		return fmt.Errorf("%s cannot be read", founding.NodeConfigFile)
	}
	next := encode(current.withPlaceOf(other))
	if bytes.Equal(next, encode(current)) {
		return nil
	}
	return f.write(founding.NodeConfigFile, next)
}

// carryOut leaves the node where it is if this is the old machine, which may just have rebooted.
// Where nothing shows which machine it is, the node begins a trial with the address that it has.
func (f Folder) carryOut(m *tables.Move, current, old configuration,
	probe func(object) place) (Outcome, error) {
	var binds map[string]string
	_ = json.Unmarshal(f.read(bindFile), &binds) // without it the default counts
	to, err := founding.NewAddresses(m.Address, m.PeerAddress, binds[m.Address])
	if err != nil {
		return Outcome{}, fmt.Errorf("the move that members accepted: %w", err)
	}
	next := current.withPlaceOf(old)
	next.relocate(m.From, to)
	atNew, atOld := probe(next.interfaceAt(m.Address)), elsewhere
	if atNew == unproven {
		atOld = probe(old.interfaceAt(m.From))
	}
	stays := Outcome{Note: fmt.Sprintf("the node does not move yet, because this machine cannot serve %s: free that port, take this folder to that machine, or behind NAT repeat `concordat node move` with --bind", m.Address)}
	switch {
	case atNew == elsewhere:
		return stays, nil
	case atOld == here:
		return stays, f.writePlace(old)
	}
	if err := f.write(beforeFile, encode(old)); err != nil {
		return Outcome{}, err
	}
	outcome := Outcome{Note: fmt.Sprintf("the node moves from %s to %s", m.From, m.Address)}
	if atOld != unproven {
		return outcome, f.writePlace(next)
	}
	outcome.Trial = &Trial{folder: f, move: *m, tried: next, other: old}
	if current.interfaceAt(m.From) != nil {
		outcome.Trial.tried, outcome.Trial.other = old, next
		outcome.Note = fmt.Sprintf("this machine reaches neither %s nor %s, as behind NAT: the node starts at the first, and moves if the primary does not reach it there", m.From, m.Address)
	}
	return outcome, f.writePlace(outcome.Trial.tried)
}
