package gov_test

import (
	"fmt"
	"io"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"concordat/node/tools/cli"
	"concordat/tests/fixture"
)

func TestCodeHasLineNumbersAtATerminal(t *testing.T) {
	n := newSignedNode(t)
	n.propose(encodeProposal(t, setConstitution("a\nc\n")))
	n.answers["/gov/service/constitution"] = "a\nb\n"
	screen := fixture.Must(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))(t)
	defer screen.Close()
	fixture.Check(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	name := fmt.Sprint("/dev/pts/", fixture.Must(unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN))(t))
	terminal := fixture.Must(os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0))(t)
	cli.Main(slices.Concat([]string{"gov", "diff", n.id}, n.flags[:4]),
		cli.Stdio{Out: terminal, Err: terminal}, func(string) string { return "" })
	fixture.Check(t, terminal.Close())
	shown, _ := io.ReadAll(screen) // ends with an error, since the other side is closed
	fixture.Contains(t, string(shown), "\n     1    1  a\r\n     2      -b\r\n          2 +c\r\n")
	n.run("diff").Prints("\n   a\n  -b\n  +c\n")
}
