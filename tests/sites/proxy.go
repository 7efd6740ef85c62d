package sites

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"concordat/node/client"
	"concordat/node/client/shortcut"
	"concordat/node/tools/develop/load"
)

// Library is a user's Go client for an organisation's node.
type Library struct {
	*client.Client
	// Trusted is what its proofs verify under.
	Trusted []byte
	org     *Org
}

func (o *Org) userFiles(user string) (trusted, cert, key string) {
	prefix := filepath.Join(o.usersDir, user)
	return filepath.Join(o.usersDir, "ca_cert.pem"), prefix + "_cert.pem", prefix + "_privk.pem"
}

// ConnectLibrary makes a user's client. Its calls need the context of Library.Context.
func (o *Org) ConnectLibrary(user string) (l *Library, err error) {
	trusted, cert, key := o.userFiles(user)
	l = &Library{org: o}
	if l.Trusted, err = os.ReadFile(trusted); err != nil {
		return nil, err
	}
	l.Client, err = client.Connect([]string{"https://" + o.address}, trusted,
		client.Certificate(cert, key))
	return l, err
}

// Context makes the connections of a call begin at the organisation's site.
func (l *Library) Context() context.Context {
	return shortcut.With(context.Background(), func(_ context.Context, address string) net.Conn {
		conn, err := l.org.Dial(address)
		if err != nil { // nil would make the client dial from this machine's own network
			conn, _ = net.Pipe()
			_ = conn.Close() // a pipe closes without an error
		}
		return conn
	})
}

// Proxy is a user's `concordat proxy` for an organisation's node, at that site.
type Proxy struct {
	org *Org
	cmd *exec.Cmd
}

// proxyAddress is in the site's own network, which has room for one proxy.
const proxyAddress = "127.0.0.1:8300"

// StartProxy returns when the proxy listens. The caller must stop it.
func (o *Org) StartProxy(user string) (*Proxy, error) {
	trusted, cert, key := o.userFiles(user)
	p := &Proxy{o, o.command(context.Background(), "proxy", "--listen", proxyAddress,
		"--url", "https://"+o.address, "--service-cert", trusted, "--cert", cert, "--key", key)}
	if err := o.Start(p.cmd); err != nil {
		return nil, err
	}
	err := await("the proxy listens", func() error {
		c, err := p.Connect()
		if err != nil {
			return err
		}
		return c.Close()
	})
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return p, nil
}

// Connect opens a program's connection.
func (p *Proxy) Connect() (*load.HTTP, error) {
	c, err := p.org.Dial(proxyAddress)
	if err != nil {
		return nil, err
	}
	return load.NewHTTP(c), nil
}

// PID returns the id of the process.
func (p *Proxy) PID() int { return p.cmd.Process.Pid }

// Stop ends the proxy as its operator does.
func (p *Proxy) Stop() error {
	return errors.Join(p.cmd.Process.Signal(os.Interrupt), p.cmd.Wait())
}
