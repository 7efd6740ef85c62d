package founding

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"testing"

	"concordat/node/cluster/boot"
	"concordat/tests/fixture"
)

// newOperator returns node folders with the same operator's key.
func newOperator(t *testing.T, instructions ...boot.Instruction) (dirs []string) {
	key, cert, err := generateIdentity("operator")
	fixture.Check(t, err)
	for _, i := range instructions {
		dir := t.TempDir()
		fixture.Write(t, filepath.Join(dir, operatorKeyFile), key)
		fixture.Write(t, filepath.Join(dir, operatorCertFile), cert)
		fixture.Check(t, i.Write(dir))
		dirs = append(dirs, dir)
	}
	return dirs
}

func TestOnlyItsOperatorHandsAPodTheInstruction(t *testing.T) {
	own, stranger := newOperator(t, toFound, done), newOperator(t, toFound)[0]
	workstation, pod := own[0], own[1]
	taskOf := func(dir string) boot.Task { return fixture.Must(boot.ReadInstruction(dir))(t).Task }
	l := fixture.Must(net.Listen("tcp", "127.0.0.1:0"))(t)
	address, ended := l.Addr().String(), make(chan error, 1)
	go func() { ended <- AwaitInstruction(t.Context(), l, pod, func() bool { return false }) }()

	silent := fixture.Must(net.Dial("tcp", address))(t)
	defer silent.Close()
	fixture.Equal(t, handOver(t.Context(), stranger, address) != nil, true)
	fixture.Equal(t, taskOf(stranger), boot.FoundTask, "it keeps what it could not hand over")
	refused := map[string][]string{stranger: {handOverProtocol}, workstation: nil}
	for dir, protocols := range refused {
		settings := fixture.Must(operatorTLS(dir))(t)
		settings.VerifyConnection, settings.NextProtos = nil, protocols
		conn := fixture.Must(tls.Dial("tcp", address, settings))(t)
		_, _ = conn.Write(toFound.Encode()) // the pod may have hung up
		_, err := io.ReadFull(conn, make([]byte, 1))
		fixture.Equal(t, err != nil, true)
		_ = conn.Close()
	}
	fixture.Equal(t, taskOf(pod), boot.NoTask)

	fixture.Check(t, handOver(t.Context(), workstation, address))
	fixture.Check(t, <-ended)
	fixture.Equal(t, taskOf(pod), boot.FoundTask)
	fixture.Equal(t, taskOf(workstation), boot.NoTask)
}
