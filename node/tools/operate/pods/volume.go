// volume.go fills a pod's volume. The Secret decides keys and settings. What the programs keep
// current on the volume is newer than the Secret's, and stays.

package pods

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"concordat/ledger/base/atomicfile"
	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/client/profile"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
	"concordat/node/tools/follow/followerkeys"
	"concordat/node/tools/follow/memdir"
	"concordat/node/tools/govern/attempts"
	"concordat/node/tools/govern/founding"
)

// Volume is the path of the folder of a pod or a unit, which has the layout of an organisation's.
type Volume string

func (v Volume) path(name string) string { return filepath.Join(string(v), name) }

func (v Volume) has(name string) bool {
	_, err := os.Lstat(v.path(name))
	return !errors.Is(err, fs.ErrNotExist)
}

// write writes private files. It leaves those that exist and are to be kept.
func (v Volume) write(files founding.Files, isKept func(name string) bool) error {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if v.has(name) && isKept(name) {
			continue
		}
		err := os.MkdirAll(filepath.Dir(v.path(name)), 0o755)
		if err == nil {
			err = atomicfile.Write(v.path(name), bytes.NewReader(files[name]),
				atomicfile.Options{Mode: 0o600, DirSyncOptional: true})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// FillNode writes the node's folder, with overrides for its configuration, which it returns.
func (v Volume) FillNode(part founding.Files, overrides map[string]any) (*config.Node, error) {
	files := maps.Clone(part)
	maps.DeleteFunc(files, func(name string, _ []byte) bool {
		return !isOfNode(name) || name == requestFile
	})
	document, err := config.ReadDocument(files[founding.NodeConfigFile])
	if err != nil {
		return nil, fmt.Errorf("%s of the Secret: %w", founding.NodeConfigFile, err)
	}
	Merge(document, overrides)
	text, _ := json.MarshalIndent(document, "", "  ") // it was JSON
	c, _, err := config.Read(text)
	if err != nil {
		return nil, fmt.Errorf("the node's configuration, with `config` of the chart's values: %w", err)
	}
	instruction := founding.NodeDir + "/" + boot.InstructionName
	files[founding.NodeConfigFile] = text
	files[instruction] = boot.Instruction{Task: boot.NoTask}.Encode()
	trusted, _ := keys.ParseCertsPEM(files[founding.NodeTrustFile]) // a founder has none at first
	return c, v.write(files, func(name string) bool {
		return name == instruction || name == founding.SeatHintsFile ||
			name == founding.NodeTrustFile && !slices.ContainsFunc(trusted, v.replacesTrusted)
	})
}

// replacesTrusted reports whether the node takes a certificate of the Secret. No follower runs
// beside it, so only the Secret brings it a new authority, or the founder's next attempt.
func (v Volume) replacesTrusted(cert *x509.Certificate) bool {
	text, _ := textfile.ReadBounded(v.path(founding.NodeTrustFile), textfile.MaxTextSize)
	own, err := keys.ParseCertPEM(text)
	return keys.IsAuthority(cert) ||
		err == nil && !keys.IsAuthority(own) && cert.NotBefore.After(own.NotBefore)
}

func isOfNode(name string) bool { return strings.HasPrefix(name, founding.NodeDir+"/") }

// Merge applies a JSON merge patch, as RFC 7396 has it.
func Merge(target, patch map[string]any) {
	for key, value := range patch {
		section, isSection := value.(map[string]any)
		switch {
		case value == nil:
			delete(target, key)
		case !isSection:
			target[key] = value
		default:
			if _, ok := target[key].(map[string]any); !ok {
				target[key] = map[string]any{}
			}
			Merge(target[key].(map[string]any), section)
		}
	}
}

// AwaitsFounding reports whether the node knows no service, and has no instruction to found one.
func (v Volume) AwaitsFounding() (bool, error) {
	i, err := boot.ReadInstruction(v.path(founding.NodeDir))
	return i.Task != boot.FoundTask && !v.has(founding.NodeTrustFile), err
}

// FillProfile writes the files of the member's profile, and any keys of the follower.
func (v Volume) FillProfile(part founding.Files) error {
	files := maps.Clone(part)
	maps.DeleteFunc(files, func(name string, _ []byte) bool { return isOfNode(name) })
	var p profile.Profile
	if err := json.Unmarshal(files[profile.FolderFile], &p); err != nil {
		return fmt.Errorf("%s of the Secret: %w", profile.FolderFile, err)
	}
	for _, name := range followerkeys.File(founding.FollowerKeyFile).Names() {
		if files[name] == nil && v.has(name) {
			if err := os.Remove(v.path(name)); err != nil {
				return err
			}
		}
	}
	err := v.write(files, func(name string) bool {
		return name == founding.AuthorityFile || name == founding.PinFile ||
			name == attempts.FileName ||
			name == profile.FolderFile && p.Invitation != "" // the volume's may have seen the opening
	})
	if err != nil {
		return err
	}
	// The kubelet lets the pod's group write all files, and commands refuse such a profile.
	return os.Chmod(v.path(profile.FolderFile), 0o600)
}

// LinkFile lets the member's workstation reach the follower.
const LinkFile = founding.FollowerDir + memdir.LinkSuffix

// FillClient is FillProfile for a backup job or a test, which serves no link. Such a client learns
// a new authority only during an overlap, so it also takes one that it has never had from the part.
func (v Volume) FillClient(part founding.Files) error {
	part = maps.Clone(part)
	delete(part, LinkFile)
	if err := v.FillProfile(part); err != nil {
		return err
	}
	own, _ := textfile.ReadBounded(v.path(founding.AuthorityFile), textfile.MaxTextSize)
	former, _ := textfile.ReadBounded(v.path(memdir.FormerAuthorityFile), textfile.MaxTextSize)
	known, _ := keys.ParseCertsPEM(slices.Concat(own, former))
	offered, _ := keys.ParseCertsPEM(part[founding.AuthorityFile])
	if n := len(offered); n == 0 || slices.ContainsFunc(known, offered[n-1].Equal) {
		return nil
	}
	return memdir.ReplaceAuthorities(v.path(founding.AuthorityFile), own,
		string(part[founding.AuthorityFile]))
}

// requestFile has the time at which the organisation asked for a recovery. The Secret has it while
// that request stands, and a volume once it has dealt with the request.
const requestFile = founding.NodeDir + "/recovery-request"

// RequestRecovery adds a request to the node's part, with the public files that a recovery needs.
func RequestRecovery(node, public founding.Files, now time.Time) {
	maps.Copy(node, public)
	node[requestFile] = []byte(now.UTC().Format(time.RFC3339Nano))
}

// NewRequest returns the time of the part's request for a recovery. That is zero if there is none,
// or if this volume has dealt with it.
func (v Volume) NewRequest(part founding.Files) (time.Time, error) {
	request := part[requestFile]
	handled, _ := textfile.ReadBounded(v.path(requestFile), textfile.MaxTextSize) // or none
	if request == nil || bytes.Equal(request, handled) {
		return time.Time{}, nil
	}
	return time.Parse(time.RFC3339Nano, string(request))
}

// EndRequest notes that the volume has dealt with the part's request.
func (v Volume) EndRequest(part founding.Files) error {
	request := founding.Files{requestFile: part[requestFile]}
	return v.write(request, func(string) bool { return false })
}
