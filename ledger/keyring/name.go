package keyring

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// Name is the name of a keyring's file. It has all that a holder without keys needs to know.
type Name struct {
	// ID names the tree, and the key that signs its files.
	ID string
	// Era grows with each recovery. Generation counts the punctures that the file has had.
	Era, Generation uint64
	// Time is that of the newest puncture, in seconds since 1970.
	Time uint64
	// Grace is the voted grace period, in seconds.
	Grace uint64
}

func (n Name) String() string {
	return fmt.Sprintf("keyring_%s_%d_%d_%d_%d", n.ID, n.Era, n.Generation, n.Time, n.Grace)
}

// MaxGeneration is the last one that a name can have.
const MaxGeneration = 999_999_999_999

var namePattern = regexp.MustCompile(
	`^keyring_([0-9a-f]{32})_(\d{1,12})_(\d{1,12})_(\d{1,12})_(\d{1,9})$`)

// ParseName reads what String wrote, and nothing else.
func ParseName(text string) (n Name, ok bool) {
	parts := namePattern.FindStringSubmatch(text)
	if parts == nil {
		return Name{}, false
	}
	n.ID = parts[1]
	for i, number := range []*uint64{&n.Era, &n.Generation, &n.Time, &n.Grace} {
		*number, _ = strconv.ParseUint(parts[i+2], 10, 64) // the pattern has checked it
	}
	return n, n.String() == text
}

// MarshalText implements encoding.TextMarshaler.
func (n Name) MarshalText() ([]byte, error) { return []byte(n.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Name) UnmarshalText(text []byte) error {
	parsed, ok := ParseName(string(text))
	if !ok {
		return errors.New("the text is not the name of a keyring's file")
	}
	*n = parsed
	return nil
}

// Compare orders files from older to newer.
func (n Name) Compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Era, other.Era), cmp.Compare(n.Generation, other.Generation))
}

// filesPerGrace is the number of windows of a grace period. A copy retains one file of each.
const filesPerGrace = 8

// Expired returns the files that a follower or a backup removes now. The caller must have verified
// the newest one, which never expires, and whose grace period counts.
//
// A file expires when the next one is older than the grace period. Any older file has all keys of a
// newer one, so of the others only the oldest stays, and the last of each window. A key is thus
// retained for the grace period after its erasure, and for at most an eighth longer.
func Expired(files []Name, now time.Time) (expired []Name) {
	if len(files) == 0 {
		return nil
	}
	files = slices.SortedFunc(slices.Values(files), Name.Compare)
	grace := files[len(files)-1].Grace
	for len(files) > 1 && int64(files[1].Time+grace) <= now.Unix() {
		expired, files = append(expired, files[0]), files[1:]
	}
	window := max(grace/filesPerGrace, 1)
	for i := 1; i+1 < len(files); i++ {
		before, file, after := files[i-1], files[i], files[i+1]
		if before.ID == file.ID && file.Time/window == after.Time/window {
			expired = append(expired, file)
		}
	}
	return expired
}
