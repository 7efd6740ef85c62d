// link.go has what both ends of a link share. A link is a TLS connection from the member's
// workstation to its follower on another machine. Over it the member's commands use the follower's
// memory as if it were local: Exchange is the follower's end, and remote.go the commands'.

package memdir

import (
	"bytes"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"concordat/ledger/keys"
	"concordat/node/tools/follow/jsonfile"
)

// Link is the content of a link's file. Both ends have the same key, and accept no other.
type Link struct {
	// Address is where the workstation reaches the follower, as HOST:PORT.
	Address string `json:"address"`
	Cert    string `json:"certificate"`
	Key     string `json:"private_key"`
}

const (
	// LinkSuffix makes the name of the link's file from that of the follower's folder, on the
	// follower's machine.
	LinkSuffix = "_link.json"
	// linkDays is nominal: both ends compare the certificate, and ignore its dates.
	linkDays = 3650
	// MaxLinkMessage bounds a request and a response with files of the memory, in bytes.
	MaxLinkMessage = 32 << 20
)

func generateLink() (*Link, error) {
	key, cert, err := keys.NewIdentity(rand.Reader, elliptic.P256(), "follower-link",
		keys.ValidForDays(time.Now(), linkDays))
	if err != nil {
		return nil, err
	}
	private, err := key.PEM()
	return &Link{Cert: string(cert), Key: string(private)}, err
}

// ReadLink reads a link's file. The error is fs.ErrNotExist if there is none.
func ReadLink(file string) (*Link, error) {
	text, err := jsonfile.ReadUpTo(file, 2*keys.MaxPEM)
	if err != nil {
		return nil, err
	}
	l := new(Link)
	if json.Unmarshal(text, l) != nil { // its error could quote the key
		return nil, fmt.Errorf("%s is damaged: remove it, and export again with --follower-address", file)
	}
	return l, nil
}

// Marshal returns the content of the file.
func (l *Link) Marshal() []byte {
	text, _ := json.MarshalIndent(l, "", "  ") // texts cannot fail
	return append(text, '\n')
}

// BindAddress has all interfaces unless the link is local, since the address may be a router's.
func (l *Link) BindAddress() string {
	host, port, _ := net.SplitHostPort(l.Address) // net.Listen refuses what is left of a bad one
	if host == "localhost" || net.ParseIP(host).IsLoopback() {
		return l.Address
	}
	return ":" + port
}

// TLSConfig returns the settings of both ends.
func (l *Link) TLSConfig() (*tls.Config, error) {
	own, err := tls.X509KeyPair([]byte(l.Cert), []byte(l.Key))
	if err != nil {
		return nil, fmt.Errorf("the key of the link to the follower: %w", err)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13,
		ClientAuth: tls.RequireAnyClientCert, InsecureSkipVerify: true, // the next line verifies
		SessionTicketsDisabled: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 ||
				!bytes.Equal(s.PeerCertificates[0].Raw, own.Certificate[0]) {
				return errors.New("the other end has another key than that of the last export")
			}
			return nil
		},
	}, nil
}

// linkMessage is the body of POST /memory, and of its response.
type linkMessage struct {
	// Files has files of the memory by their names. A request has those that commands have written,
	// and the response has all.
	Files map[string][]byte `json:"files"`
	// Authorities is the workstation's ca_cert.pem in a request. In the response it is what should
	// replace that file by the votes that the follower has verified, or "".
	Authorities string `json:"authorities,omitempty"`
}

var guardFileName = regexp.MustCompile(
	`^(` + memoryLosses + `|` + CheckpointsFolder + `)/[0-9a-z-]{1,140}\.json$`)

// commandFiles are the single files that commands write into a memory.
var commandFiles = []string{memoryAcknowledged, memoryRecovered, memoryKeyrings}

// isWrittenByCommands is false for the root and the status, which only the follower writes.
func isWrittenByCommands(name string) bool {
	return guardFileName.MatchString(name) || slices.Contains(commandFiles, name)
}

// readMemoryFiles returns the files in a folder with the layout of a memory. It reads the root
// after the checkpoints, because a follower moves those into the root.
func readMemoryFiles(dir string) (map[string][]byte, error) {
	var names []string
	for _, folder := range []string{memoryLosses, CheckpointsFolder} {
		found, err := jsonfile.List(filepath.Join(dir, folder), 0)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, file := range found {
			names = append(names, path.Join(folder, filepath.Base(file)))
		}
	}
	files := map[string][]byte{}
	for _, name := range slices.Concat(names, commandFiles, []string{RootFile, StatusFile}) {
		content, err := jsonfile.ReadUpTo(filepath.Join(dir, name), maxStatusBytes)
		if err == nil {
			files[name] = content
		} else if !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return files, nil
}

// Exchange answers a request that has come over a link. It writes before it reads, as a command
// does with a local memory. due returns what should replace the workstation's authorities, or "".
func (m *Memory) Exchange(from io.Reader, due func(authorities []byte) string) ([]byte, error) {
	var request, response linkMessage
	err := json.NewDecoder(from).Decode(&request)
	if err != nil {
		return nil, err
	}
	for name, content := range request.Files {
		if !isWrittenByCommands(name) {
			return nil, fmt.Errorf("no command may write %.80q", name)
		}
		if err := m.store(name, content); err != nil {
			return nil, err
		}
	}
	if response.Files, err = readMemoryFiles(m.dir); err != nil {
		return nil, err
	}
	response.Authorities = due([]byte(request.Authorities))
	return json.Marshal(response)
}
