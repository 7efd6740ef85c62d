package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"concordat/tests/fixture"
)

func TestHelpTakesTheWidthOfTheTerminal(t *testing.T) {
	c, _, err := Commands().Find([]string{"keygen"})
	fixture.Check(t, err)
	for columns, want := range map[uint16]int{0: 80, 10: 40, 57: 57, 300: 100} {
		screen := fixture.Must(os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0))(t)
		fd := int(screen.Fd())
		fixture.Check(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
		fixture.Check(t, unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: columns}))
		name := fmt.Sprint("/dev/pts/", fixture.Must(unix.IoctlGetInt(fd, unix.TIOCGPTN))(t))
		terminal := fixture.Must(os.OpenFile(name, os.O_RDWR|unix.O_NOCTTY, 0))(t)
		code := Main([]string{"keygen", "--help"}, Stdio{Out: terminal, Err: terminal}, noEnv)
		fixture.Equal(t, code, exitOK)
		fixture.Check(t, terminal.Close())
		var shown strings.Builder
		_, _ = io.Copy(&shown, screen) // ends with an error, since the other side is closed
		fixture.Check(t, screen.Close())
		fixture.Equal(t, strings.ReplaceAll(shown.String(), "\r", ""), renderHelp(c, want), columns)
	}
}
