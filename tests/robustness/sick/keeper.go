package sick

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os/exec"

	"concordat/node/tools/operate/nodeproc"
	"concordat/tests/fixture/watchdog"
)

// keeper is a shell that makes something which would outlast this process, and removes it when its
// own input ends. The kernel ends that input also when this process is killed.
type keeper struct {
	cmd    *exec.Cmd
	input  io.Closer
	errors bytes.Buffer
}

// keeperScript closes its output to say that it has made the thing. It writes its errors to a pipe
// that may have lost its reader, and so ignores that signal too.
const keeperScript = `trap '' HUP INT TERM PIPE
PATH=$PATH:/usr/sbin:/sbin
%s || exit
echo made
exec >&-
read -r _
%s`

// startKeeper runs the command create, and later the command remove. Both get the arguments.
func startKeeper(create, remove string, args ...string) (*keeper, error) {
	script := fmt.Sprintf(keeperScript, create, remove)
	k := &keeper{cmd: exec.Command("sh", append([]string{"-c", script, "keeper"}, args...)...)}
	nodeproc.SetOwnGroup(k.cmd)
	k.cmd.Env, k.cmd.Stderr = watchdog.CleanerEnviron(), &k.errors
	output, err := k.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if k.input, err = k.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := k.cmd.Start(); err != nil {
		return nil, err
	}
	if said, err := io.ReadAll(output); !bytes.HasSuffix(said, []byte("made\n")) {
		return nil, fmt.Errorf("%w: %w", ErrUnsupported, errors.Join(err, k.close()))
	}
	return k, nil
}

func (k *keeper) close() error {
	if err := errors.Join(k.input.Close(), k.cmd.Wait()); err != nil {
		return fmt.Errorf("%s: %w", bytes.TrimSpace(k.errors.Bytes()), err)
	}
	return nil
}
