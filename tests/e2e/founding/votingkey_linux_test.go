//go:build integration

package founding

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"concordat/ledger/keys"
	"concordat/node/tools/follow"
	"concordat/node/tools/follow/memdir"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

// holdsKey reports whether the memory of a process that this test started has the key of a file.
func holdsKey(t *testing.T, pid int, file string) bool {
	t.Helper()
	text := fixture.File(t, file)
	scalar := fixture.Must(fixture.Must(keys.ParsePrivateKeyPEM(text))(t).ECDSA().Bytes())(t)
	reversed := slices.Clone(scalar)
	slices.Reverse(reversed)
	_, encoded, _ := bytes.Cut(text, []byte("PRIVATE KEY-----\n"))
	forms := [][]byte{scalar, reversed, encoded[:64]}
	memory := fixture.Must(os.Open(fmt.Sprintf("/proc/%d/mem", pid)))(t)
	defer memory.Close()
	for line := range strings.Lines(string(fixture.File(t, fmt.Sprintf("/proc/%d/maps", pid)))) {
		var from, to int64
		if _, err := fmt.Sscanf(line, "%x-%x rw-p", &from, &to); err != nil {
			continue
		}
		content, _ := io.ReadAll(io.NewSectionReader(memory, from, to-from)) // it may be gone
		isThere := func(form []byte) bool { return bytes.Contains(content, form) }
		if slices.ContainsFunc(forms, isThere) {
			return true
		}
	}
	return false
}

func TestAFollowerHoldsTheVotingKeyOnlyIfItNeedsIt(t *testing.T) {
	t.Parallel()
	alice := initMembers(t, "alice")[0]
	alice.Run(foundLine(alice) + " --closed").Exits(0)
	alice.StartUp()
	alice.WaitFollowing()
	waitSignsWith(t, alice, follow.SignsWithOwnKey)
	started := regexp.MustCompile(`the follower runs as process (\d+)`).
		FindAllStringSubmatch(alice.Follower.Output(), -1)
	fixture.Equal(t, len(started), 1, "the process that has voted still runs")
	pid, votingKey := fixture.Must(strconv.Atoi(started[0][1]))(t), alice.Path("member_privk.pem")
	fixture.Equal(t, holdsKey(t, pid, alice.Path("follower_privk.pem")), true, "its own key")
	fixture.Equal(t, holdsKey(t, pid, votingKey), false, "the follower")
	fixture.Equal(t, holdsKey(t, alice.Follower.PID(), votingKey), false, "up")

	alice.Run("concordat gov new set_root_recording --every 10 --vote").Exits(0)
	service.Wait(t, "a root is recorded", func() bool {
		s, err := memdir.In(alice.Path("follower")).Status()
		return err == nil && s.Recorded > 0
	})
	alice.Run("concordat gov new remove_follower_keys --vote").Exits(0)
	waitSignsWith(t, alice, follow.SignsWithVotingKey)

	// Only `up` is killed. The follower must end with it, although it has run its command anew.
	fixture.Check(t, fixture.Must(os.FindProcess(alice.Follower.PID()))(t).Kill())
	service.Wait(t, "the follower ends", func() bool {
		_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
		return err != nil
	})
}
