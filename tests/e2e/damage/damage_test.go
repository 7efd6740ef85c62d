//go:build integration

// Package damage removes, cuts and changes each kind of file of a founded service. Each case must
// end right, or with a message that names the file and what to do.
package damage

import (
	"bytes"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

func TestMain(m *testing.M) { service.Main(m) }

var (
	whole = flag.Bool("whole", false, "run all cases, on a service that was recovered before")
	seed  = flag.Uint64("seed", 1, "chooses the files, the bytes and the order of the restart")
)

// shortForm has the cases that always run.
var shortForm = map[string][]string{
	"backup-ledger-second":   {"remove"},
	"follower-ledger-middle": {"cut"},
	"node-snapshot-last":     {"flip"},
}

const exitRefused = 4

func TestSweep(t *testing.T) {
	t.Log("seed", *seed)
	c := found(t, *whole)
	groups, cases := findFiles(t, c.pristine), maps.Clone(shortForm)
	for group, files := range groups {
		switch {
		case !*whole:
		case len(fixture.File(t, c.pristine, files[0].path)) == 0:
			cases[group] = []string{"remove"}
		default:
			cases[group] = harms
		}
	}
	for _, group := range slices.Sorted(maps.Keys(cases)) {
		files := groups[group]
		if len(files) == 0 {
			t.Fatal("the service has no file for", group)
		}
		for _, harm := range cases[group] {
			t.Run(group+"-"+harm, func(t *testing.T) {
				r := rand.New(rand.NewPCG(*seed, uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
				k := &trial{consortium: c.reset(t), file: files[r.IntN(len(files))]}
				k.run(harm, r)
			})
		}
	}
}

// trial is a service with one damaged file.
type trial struct {
	*consortium
	file    file
	damaged []byte // nil for a removed file
	advised bool   // a message has been acted on
	refused bool   // a query has named a hole
}

func (k *trial) owner() *orgs.Org { return k.orgs[k.file.owner] }

func (k *trial) run(harm string, r *rand.Rand) {
	k.Log(harm, k.file.path)
	k.damaged = inflict(k.T, harm, filepath.Join(k.root, k.file.path), r)
	k.startGateway()
	if k.file.is(recovers) {
		k.recoverByHand()
	}
	k.restart(*whole && k.file.folder() == "node" && r.IntN(3) == 0)
	k.append("after the damage")
	k.await("the follower goes on", func() error { return k.checkFollows(k.owner()) })
	for _, node := range k.clients {
		k.queryOldAndNew(node)
	}
	k.checkReported()
	if k.refused {
		k.queryByScript()
	}
}

// recoverByHand rehearses a whole recovery from the damaged folder. It must keep all entries that
// the folder had.
func (k *trial) recoverByHand() {
	folder, newest := k.file.folder(), k.newest()
	if folder == "backup" {
		folder, newest = k.restore(), k.entries[rounds-1].txID()
	}
	line := fmt.Sprintf("concordat recover rehearse %s --at-least %s", folder, newest) +
		" --service-cert ../carol/follower/service_cert.pem" +
		" --member ../alice/member --member ../bob/member"
	if folder == "follower" {
		line += " --models ../backup/models"
	}
	result := k.owner().Run(line)
	if result.Code != 0 {
		k.expectAdvice("recover rehearse", result.Exits(exitRefused).Out+result.Errs)
	}
}

// restore returns the folder of a restored backup, which has no damaged file.
func (k *trial) restore() string {
	result := k.owner().Run("concordat backup restore ../backup ../restored")
	isSpare := k.file.name == "backup-snapshot" && k.damaged == nil
	if result.Code != 0 || !isSpare {
		k.expectAdvice("backup restore", result.Exits(exitRefused).Out+result.Errs)
	}
	for _, path := range walk(k.T, filepath.Join(k.root, "restored"), ".") {
		original, err := os.ReadFile(filepath.Join(k.pristine, "backup", path))
		if err == nil && !bytes.Equal(original, fixture.File(k, k.root, "restored", path)) {
			k.Errorf("%s is restored with other content", path)
		}
	}
	return "../restored"
}

// restart starts all as always. If late is set, the file's owner finds an open service.
func (k *trial) restart(late bool) {
	others := []int{1 - k.file.owner, 2}
	for _, i := range others {
		k.start(k.orgs[i])
	}
	if late {
		k.Log("its node comes late")
		k.poll("the others serve", func() error { return k.checkServes(2) })
	}
	k.start(k.owner())
	for i, o := range k.orgs {
		k.await("the node of "+o.Name+" serves", func() error { return k.checkServes(i) })
	}
}

func (k *trial) checkServes(node int) error {
	return k.clients[node].GetJSON(k.Context(), "/app/collections", new(any))
}

// await polls. If a process of the file's owner gives up meanwhile, it must say why. Its advice is
// taken, and it starts again.
func (k *trial) await(what string, step func() error) {
	k.Helper()
	o := k.owner()
	k.poll(what, func() error {
		if o.Node.HasExited() {
			k.takeAdvice("the node", lastWords(o.Node))
			o.StartNode()
		}
		alert := removeState.FindString(o.Follower.Output())
		if o.Follower.HasExited() || alert != "" {
			o.Follower.Kill()
			k.takeAdvice("the follower", cmp.Or(alert, lastWords(o.Follower)))
			o.StartFollower()
		}
		return step()
	})
}

func lastWords(p *orgs.Process) string {
	_, words, _ := strings.Cut(p.Output(), "concordat: ")
	return words
}

// removeState matches a line with the follower's usual advice, but not the one that clears it.
var removeState = regexp.MustCompile(
	`(?m)^(time=\S+ level=(WARN|ERROR)|concordat:).*remove \S*follow/state.*`)

// takeAdvice removes the follower's state if a message says so, and else restores the file.
func (k *trial) takeAdvice(who, text string) {
	if k.advised {
		k.Fatalf("the advice did not help, and %s says:\n%s", who, text)
	}
	k.advised = true
	k.expectAdvice(who, text)
	if strings.Contains(text, "follow/state") {
		fixture.Check(k, os.Remove(k.owner().Path("follower/follow/state")))
	} else {
		k.mend()
	}
}

func (k *trial) mend() {
	original := fixture.File(k, k.pristine, k.file.path)
	fixture.Check(k, os.WriteFile(filepath.Join(k.root, k.file.path), original, 0o600))
}

func (k *trial) isStillDamaged() bool {
	content, err := os.ReadFile(filepath.Join(k.root, k.file.path))
	if k.damaged == nil {
		return errors.Is(err, os.ErrNotExist)
	}
	return err == nil && bytes.Equal(content, k.damaged)
}

// checkReported demands that lasting damage is mended or reported. `backup restore` has reported
// that of the backup. A node does not need a removed file if it answers all queries.
func (k *trial) checkReported() {
	stays := func(folder string) bool {
		return k.file.folder() == folder && k.file.is(lasts) && k.isStillDamaged()
	}
	if isReplaced := k.file.isKeyring() && k.damaged == nil; stays("follower") && !isReplaced {
		k.repairFollower()
	}
	if k.file.isKeyring() && k.file.folder() != "backup" {
		k.await("the folder has a keyring again", func() error {
			pattern := k.owner().Path(k.file.folder() + "/keyring/keyring_*")
			if files, _ := filepath.Glob(pattern); len(files) == 0 {
				return errors.New("it has none")
			}
			return nil
		})
	}
	k.await("status tells the truth", func() error {
		result := k.owner().Run("concordat status")
		isWell := strings.Contains(result.Out, "all is well")
		switch {
		case isWell && (k.refused || stays("node") && k.damaged != nil):
			return errors.New("it says that all is well")
		case isWell:
			return nil
		case !k.namesFile(result.Out) || !remedy.MatchString(result.Out):
			return fmt.Errorf("it names no file or remedy:\n%s%s", result.Out, result.Errs)
		}
		k.Logf("status says:\n%s", result.Out)
		return nil
	})
}

// repairFollower verifies the follower's folder, and does what that says.
func (k *trial) repairFollower() {
	const verify = "concordat backup verify follower"
	o := k.owner()
	o.Follower.Signal(os.Interrupt)
	o.Follower.WaitExit()
	k.takeAdvice("backup verify", o.Run(verify).Exits(exitRefused).Errs)
	o.StartFollower()
	k.poll("the copy is whole again", func() error { return failure(o.Run(verify)) })
}

// remedy matches the start of an order, or the place in a text that a person must correct.
var remedy = regexp.MustCompile(`(?im)(^ *|[:;,.] +)(or )?(restore|remove|run|take|put|copy|` +
	`bring|mend|repair|find|look|name|stop|upload|fetch|use)\b|--repair-from|: line \d+`)

func (k *trial) expectAdvice(who, text string) {
	k.Helper()
	k.Logf("%s says:\n%s", who, text)
	if !k.namesFile(text) {
		k.Errorf("%s does not name %s", who, k.file.path)
	}
	if !remedy.MatchString(text) {
		k.Errorf("%s does not say what to do", who)
	}
}

var namedSeqno = regexp.MustCompile(`(?i)(?:transactions?|entry|entries|seqnos?|from|to|failed:) ` +
	`(?:\d+\.)?(\d+)`)

var noKeyring = regexp.MustCompile(`no copy has the keyring|keyring, and this copy has no good file`)

// namesFile reports whether a text has the file's name. For a ledger file, one of its transactions
// will do: a file that is gone has left no name. Any file of the keyring replaces another, so a
// text may also say that none is left.
func (k *trial) namesFile(text string) bool {
	if k.file.isKeyring() && noKeyring.MatchString(text) {
		return true
	}
	return strings.Contains(text, filepath.Base(k.file.path)) ||
		slices.ContainsFunc(namedSeqno.FindAllStringSubmatch(text, -1), func(m []string) bool {
			seqno, _ := file{path: m[1]}.seqnos()
			return k.file.overlaps(seqno, seqno)
		})
}
