// remote.go is the commands' end of a link. It keeps a mirror of the follower's memory beside the
// place of the follower's folder, so all readers of a Memory work on files as they always do:
//
//	follower_remote/link.json   the link
//	follower_remote/memory/     the memory as it was last fetched
//	follower_remote/unsent/     what commands have written while the follower did not answer

package memdir

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"concordat/ledger"
	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/dial"
	"concordat/ledger/base/textfile"
	"concordat/ledger/chunk"
	"concordat/ledger/witness"
	"concordat/node/cluster/recovery/lineage"
	"concordat/node/tools/follow/jsonfile"
	"concordat/node/tools/shared/folderlock"
)

const (
	remoteSuffix = "_remote"
	remoteLink   = "link.json"
	remoteUnsent = "unsent"

	// linkTimeout bounds a request for the memory, and entriesTimeout one for a run of entries.
	linkTimeout, entriesTimeout = 5 * time.Second, time.Minute
	// maxRunBytes is above a run that ends with the largest entry.
	maxRunBytes = 272 << 20
)

// ErrSilent means that a follower on another machine has not answered.
var ErrSilent = errors.New("your follower does not answer")

// remoteFollower is the path of the folder with the link and the mirror.
type remoteFollower string

func remoteOf(followerDir string) remoteFollower {
	return remoteFollower(filepath.Clean(followerDir) + remoteSuffix)
}

func (r remoteFollower) path(name string) string { return filepath.Join(string(r), name) }

// IsRemote reports whether a link stands for the follower of a folder.
func IsRemote(followerDir string) bool {
	_, err := os.Stat(remoteOf(followerDir).path(remoteLink))
	return followerDir != "" && err == nil
}

// SetUpLink makes the link that stands for the follower of a folder, or gives it another address.
// With the address "" it only returns the present link, or nil.
func SetUpLink(followerDir, address string) (*Link, error) {
	r := remoteOf(followerDir)
	l, err := ReadLink(r.path(remoteLink))
	if errors.Is(err, fs.ErrNotExist) {
		if address == "" {
			return nil, nil
		}
		l, err = generateLink()
	}
	if err != nil || address == "" {
		return l, err
	}
	l.Address = address
	if err := os.MkdirAll(string(r), 0o700); err != nil {
		return nil, err
	}
	return l, atomicfile.Write(r.path(remoteLink), bytes.NewReader(l.Marshal()),
		atomicfile.Options{DirSyncOptional: true})
}

// RemoveLink undoes the first SetUpLink of a folder.
func RemoveLink(followerDir string) error {
	return os.Remove(remoteOf(followerDir).path(remoteLink))
}

// Of returns the memory of the follower that a folder stands for. That of a follower on
// another machine is as old as its last Refresh.
func Of(followerDir string) *Memory {
	if !IsRemote(followerDir) {
		return In(followerDir)
	}
	r := remoteOf(followerDir)
	return &Memory{dir: r.path(memoryFolder), root: RootFile, remote: r}
}

// FetchStatus is Status after Refresh.
func (m *Memory) FetchStatus(ctx context.Context) (*Status, error) {
	if err := m.Refresh(ctx); err != nil {
		return nil, err
	}
	return m.Status()
}

// store writes a file of the memory. If the follower does not answer, a later Refresh sends it.
func (m *Memory) store(name string, content []byte) error {
	if m.remote != "" {
		if err := jsonfile.Replace(m.remote.path(remoteUnsent), name, content); err != nil {
			return err
		}
	}
	if err := jsonfile.Replace(m.dir, name, content); err != nil {
		return err
	}
	if m.isSilent {
		return nil
	}
	return m.Refresh(context.Background())
}

// Refresh brings the mirror of a follower on another machine up to date, and the organisation's
// ca_cert.pem too. It does nothing for a local memory.
func (m *Memory) Refresh(ctx context.Context) error {
	if m.remote == "" {
		return nil
	}
	unlock, err := folderlock.Await(ctx, string(m.remote))
	if err != nil {
		return err
	}
	defer unlock()
	unsent, err := readMemoryFiles(m.remote.path(remoteUnsent))
	if err != nil {
		return err
	}
	trustFile := filepath.Join(filepath.Dir(string(m.remote)), authorityFile)
	trusted, _ := jsonfile.ReadUpTo(trustFile, witness.MaxFile) // a service may have no authority
	response, err := m.remote.exchange(ctx, linkMessage{unsent, string(trusted)})
	if err == nil {
		err = m.replaceMirror(response.Files)
	}
	for name := range unsent {
		if err == nil {
			err = os.Remove(m.remote.path(filepath.Join(remoteUnsent, name)))
		}
	}
	if err != nil || response.Authorities == "" {
		return err
	}
	return ReplaceAuthorities(trustFile, trusted, response.Authorities)
}

func (r remoteFollower) exchange(ctx context.Context, request linkMessage) (response linkMessage,
	err error) {
	ctx, cancel := context.WithTimeout(ctx, linkTimeout)
	defer cancel()
	body, _ := json.Marshal(request) // texts and bytes cannot fail
	if body, err = r.call(ctx, http.MethodPost, "/memory", body, MaxLinkMessage); err != nil {
		return response, err
	}
	return response, json.Unmarshal(body, &response)
}

// replaceMirror keeps the mirror's root if the follower has an earlier one, as after the loss of
// its disk. It removes checkpoints last, since the new root has those that have gone.
func (m *Memory) replaceMirror(files map[string][]byte) error {
	old, err := readMemoryFiles(m.dir)
	if err != nil {
		return err
	}
	fetched, errFetched := witness.Parse(files[RootFile])
	kept, errKept := witness.Parse(old[RootFile])
	isBehind := errKept == nil && (errFetched != nil || lineage.Later(kept.ID, fetched.ID))
	if isBehind {
		delete(files, RootFile)
	}
	for name, content := range files {
		isKnown := isWrittenByCommands(name) || name == RootFile || name == StatusFile
		if isKnown && !bytes.Equal(old[name], content) {
			if err := jsonfile.Replace(m.dir, name, content); err != nil {
				return err
			}
		}
	}
	for name := range old {
		if _, stays := files[name]; !stays && !isBehind {
			err = errors.Join(err, os.Remove(filepath.Join(m.dir, name)))
		}
	}
	return err
}

func (r remoteFollower) call(ctx context.Context, method, path string, body []byte,
	limit int) ([]byte, error) {
	l, err := ReadLink(r.path(remoteLink))
	if err != nil {
		return nil, err
	}
	transport := dial.NewTransport()
	defer transport.CloseIdleConnections()
	if transport.TLSClientConfig, err = l.TLSConfig(); err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://"+l.Address+path,
		bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	response, err := transport.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
		body, err = textfile.ReadAllBounded(response.Body, "its response", limit)
	}
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%.200s", bytes.TrimSpace(body))
	}
	if err != nil { // not wrapped: a follower's missing file is none of this machine
		return nil, fmt.Errorf("%w at %s (%v)", ErrSilent, l.Address, err)
	}
	return body, nil
}

// walk reads the follower's copy of the ledger.
func (r remoteFollower) walk(from ledger.Seqno, use func(*ledger.Entry) error) error {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), entriesTimeout)
		run, err := r.call(ctx, http.MethodGet, fmt.Sprint("/entries?from=", from), nil, maxRunBytes)
		cancel()
		if err != nil || len(run) == 0 {
			return err
		}
		err = UseEntries(run, func(e *ledger.Entry) error {
			from++
			return use(e)
		})
		if err != nil {
			return err
		}
	}
}

// FetchLedger writes the copy of a follower on another machine into a new folder of ledger files.
// It verifies nothing.
func (m *Memory) FetchLedger(ctx context.Context, dir string) error {
	w, err := chunk.Open(dir, chunk.Options{NoSync: true})
	if err != nil {
		return err
	}
	err = m.remote.walk(1, func(e *ledger.Entry) error {
		return cmp.Or(ctx.Err(), w.AppendCommitted(e.Raw))
	})
	return errors.Join(err, w.Close())
}

// StandIns returns what this machine has in place of a follower that does not answer: the mirror,
// and a local copy of the ledger such as the one that a backup has rebuilt.
func (m *Memory) StandIns() (list []*Memory) {
	mirror := *m
	mirror.isSilent = true
	local := In(strings.TrimSuffix(string(m.remote), remoteSuffix))
	for _, one := range []*Memory{&mirror, local} {
		if _, err := one.Root(); !errors.Is(err, fs.ErrNotExist) {
			list = append(list, one)
		}
	}
	return list
}

// IsSilent reports whether this is only the last known root of a follower that does not answer.
func (m *Memory) IsSilent() bool { return m.isSilent }
