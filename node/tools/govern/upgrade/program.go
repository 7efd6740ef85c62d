// program.go compares the new program with the features that the service uses.

package upgrade

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"

	"concordat/governance/features"
	"concordat/governance/tables"
	"concordat/ledger/base/escape"
	host "concordat/node/attest/platform"
	"concordat/node/host/run"
	"concordat/node/tools/operate/health"
)

// program is the code that the seats are to run.
type program struct {
	Code
	// support has no version if it is not known before a node runs the program.
	support features.Support
	// note tells members how the code was chosen, or what speaks against it.
	note string
	// isOnlyRunning is set if neither the request nor a vote names the code. isOtherBuild is set if
	// the nodes could run this very program instead.
	isOnlyRunning, isOtherBuild bool
}

// textFinder notes which of some texts are in what is written to it.
type textFinder struct {
	missing []string
	tail    []byte // the end of what was written, where a text may begin
}

func (f *textFinder) Write(p []byte) (int, error) {
	const longestText = 64
	f.tail = append(f.tail, p...)
	f.missing = slices.DeleteFunc(f.missing,
		func(text string) bool { return bytes.Contains(f.tail, []byte(text)) })
	f.tail = slices.Delete(f.tail, 0, max(len(f.tail)-longestText, 0))
	return len(p), nil
}

// measureProgram reads a program of the virtual platform, and never runs it. "" is this one.
func measureProgram(path string) (p program, err error) {
	if path == "" {
		p.support = features.Own(run.Version)
		path, err = host.ProgramPath()
	}
	if err != nil {
		return p, err
	}
	file, err := os.Open(path)
	if err != nil {
		return p, err
	}
	defer func() { _ = file.Close() }() // only read
	if info, err := buildinfo.Read(file); err == nil && isForEGo(info) {
		return p, RequestError(path + " is an enclave, whose code is not the digest of its file: name --host-data with the host_data in its build.json")
	}
	// A file tells no version. But each node's program has the name of the table of nodes, and the
	// names of the features that it declares.
	hash := sha256.New()
	texts := &textFinder{missing: append(features.OfOldestPeer().Features, tables.NodesInfo)}
	if _, err = io.Copy(io.MultiWriter(hash, texts), file); err != nil {
		return p, err
	}
	p.HostData = fmt.Sprintf("%x", hash.Sum(nil))
	if slices.Contains(texts.missing, tables.NodesInfo) {
		p.note = "WARNING: that file does not look like a node's program. No node has the digest of a script, a package or an image: name the program in it."
	} else if len(texts.missing) > 0 {
		return p, UnsupportedError(features.TooOldError{Subject: path}.Error())
	}
	return p, nil
}

func isForEGo(info *debug.BuildInfo) bool {
	return slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == "-tags" && slices.Contains(strings.Split(s.Value, ","), "ego")
	})
}

// UnsupportedError says that the new program cannot run beside the nodes, or lacks features that
// the service uses.
type UnsupportedError string

func (e UnsupportedError) Error() string { return string(e) }

// checkFeatures refuses a program whose nodes would get no seat. Once it is listed, they could
// still recover the service among themselves, and break it unseen.
func (s *State) checkFeatures() error {
	if s.support.Version == "" {
		return nil
	}
	lacks := slices.DeleteFunc(s.support.Without(s.features), func(name string) bool {
		return slices.ContainsFunc(slices.Concat(s.trusted, s.vacant),
			func(n *node) bool { return slices.Contains(n.program.Lacks, name) })
	})
	if len(lacks) == 0 {
		return nil
	}
	return UnsupportedError(fmt.Sprintf("that program is of the earlier version %s, and lacks %s, which the service uses: its nodes would get no seat, so members must stop using that first",
		s.support.Version, escape.Line(features.Describe(lacks))))
}

// checkLastTrial refuses a further upgrade while the one to the previous release lists its old
// code. That code would stay listed, and may be too old for this program.
func (s *State) checkLastTrial() error {
	isLastVoted := func(n *node) bool {
		return n.program.Version == features.OldestPeer && s.votedCode().matches(n.code)
	}
	if s.voted == nil || s.voted.Format != s.format || s.votedCode().matches(s.Code) ||
		len(s.listCode()) == 0 || !slices.ContainsFunc(s.trusted, isLastVoted) {
		return nil
	}
	return UnsupportedError(fmt.Sprintf("the upgrade to %s has not ended, and its old code may be too old for this version: finish it with the tools of %[1]s, and end its trial with `%s`",
		features.OldestPeer, health.EndTrialCommand))
}

// Title returns the default title of the next proposal.
func (s *State) Title() string {
	digest := escape.Prefix(cmp.Or(s.Code.Measurement, s.Code.HostData), 8)
	switch {
	case s.endTrial:
		return "End the trial of " + digest
	case s.support.Version != "":
		return fmt.Sprintf("Upgrade to %s (%s)", s.support.Version, digest)
	}
	return "Upgrade to " + digest
}

// describeFeatures compares the features in use with the nodes and with the new program.
func (s *State) describeFeatures() (notes []string) {
	for _, n := range slices.Concat(s.trusted, s.vacant) {
		if len(n.program.Lacks) > 0 {
			notes = append(notes, escape.Line(fmt.Sprintf("WARNING: the program of %s, %s, ignores or misreads %s, which the service uses.",
				n, n.program.Version, features.Describe(n.program.Lacks))))
		}
	}
	if len(s.features) == 0 || len(s.seatsLeft()) == 0 {
		return notes
	}
	used := "The service uses " + escape.Line(strings.Join(s.features, ", ")) + ". "
	isProven := func(n *node) bool {
		return s.hasMoved(n) && n.program.Version != "" && len(n.program.Lacks) == 0
	}
	if s.support.Version != "" && len(s.support.Without(s.features)) == 0 ||
		slices.ContainsFunc(s.trusted, isProven) {
		return append(notes, used+"The new program has all of that.")
	}
	return append(notes, used+"A program of an earlier version that lacks any of that gets no seat.")
}
