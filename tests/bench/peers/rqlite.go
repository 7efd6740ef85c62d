package peers

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"concordat/node/tools/develop/load"
)

// Rqlite is rqlite with TLS for clients.
func Rqlite() Peer { return Peer{"rqlite", startRqlite} }

func startRqlite(nodes int) (*Target, error) {
	list, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	h, err := newProcessGroup()
	if err != nil {
		return nil, err
	}
	leader := loopbackAddress(list[0])
	for i := range nodes {
		args := []string{
			"-node-id", fmt.Sprint(i), "-http-addr", loopbackAddress(list[i]), "-raft-addr",
			loopbackAddress(list[nodes+i]),
			"-http-cert", h.cert, "-http-key", h.key,
		}
		if i > 0 {
			args = append(args, "-join", loopbackAddress(list[nodes]))
		}
		if err = h.startServer("rqlited", append(args, fmt.Sprintf("data%d", i))...); err != nil {
			break
		}
		if err = retryUntilReady("rqlite is not ready", func() error {
			return h.checkRqliteReady(loopbackAddress(list[i]))
		}); err != nil {
			break
		}
	}
	if err == nil {
		_, err = h.sendRequest(leader, postRequest("/db/execute",
			`["CREATE TABLE kv (k INTEGER PRIMARY KEY, v TEXT)", "INSERT INTO kv VALUES (0, 'v')"]`))
	}
	if err != nil {
		h.stopAll()
		return nil, err
	}
	value := strings.Repeat("v", ValueSize)
	write := func(conn, i int) []byte {
		return postRequest("/db/execute",
			fmt.Sprintf(`[["INSERT OR REPLACE INTO kv VALUES (?, ?)", %d, "%s"]]`,
				Key(conn, i), value))
	}
	return &Target{Servers: h.pids(), Stop: h.stopAll, Operations: []Operation{
		{Name: "INSERT OR REPLACE", Shapes: Connections(64), Dial: h.httpDialer(leader, write, checkSQLResult)},
	}}, nil
}

func checkSQLResult(a *load.Response) error {
	if bytes.Contains(a.Body, []byte(`"error"`)) {
		return fmt.Errorf("the server answered %.200s", a.Body)
	}
	return nil
}

func (h *processGroup) checkRqliteReady(address string) error {
	_, err := h.sendRequest(address, []byte("GET /readyz HTTP/1.1\r\nhost: bench\r\n\r\n"))
	return err
}

// httpDialer dials connections that send one kind of request.
func (h *processGroup) httpDialer(address string, next func(conn, i int) []byte,
	check func(*load.Response) error) func(int) (load.Caller, error) {
	return func(n int) (load.Caller, error) {
		c, err := dialServer(address, h.tls)
		if err != nil {
			return nil, err
		}
		k := load.NewHTTP(c)
		i := 0
		k.Check, k.Next = check, func() []byte {
			i++
			return next(n, i)
		}
		return k, nil
	}
}

// sendRequest sends one request.
func (h *processGroup) sendRequest(address string, text []byte) ([]byte, error) {
	c, err := dialServer(address, h.tls)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	k := load.NewHTTP(c)
	if _, err := k.Write(text); err != nil {
		return nil, err
	}
	a, err := k.ReadResponse()
	if err != nil {
		return nil, err
	}
	if a.Status != 200 {
		return nil, errors.New(string(a.Body))
	}
	return a.Body, checkSQLResult(a)
}
