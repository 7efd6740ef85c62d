package peers

import (
	"fmt"
	"strings"

	"concordat/node/tools/develop/load"
)

// Tessera is a transparency log on files, with a small server in this benchmark. It has one node.
func Tessera() Peer { return Peer{"Tessera", startTessera} }

func startTessera(nodes int) (*Target, error) {
	if nodes > 1 {
		return nil, nil
	}
	list, err := freePorts(1)
	if err != nil {
		return nil, err
	}
	h, err := newProcessGroup()
	if err != nil {
		return nil, err
	}
	address := loopbackAddress(list[0])
	err = h.startServer("tessera", "-dir", "log", "-listen", address, "-cert", h.cert, "-key",
		h.key)
	if err == nil {
		err = retryUntilReady("the log does not answer", func() error {
			_, err := h.sendRequest(address, postRequest("/add", "first"))
			return err
		})
	}
	if err != nil {
		h.stopAll()
		return nil, err
	}
	// Entries differ, as in practice: a log has no keys.
	add := func(int, int) []byte {
		name := fmt.Sprintf("%d.", uniqueCounter.Add(1))
		return postRequest("/add?await", name+strings.Repeat("v", ValueSize-len(name)))
	}
	return &Target{Servers: h.pids(), Stop: h.stopAll, Operations: []Operation{{
		Name:   "add, await checkpoint",
		Shapes: Connections(1024),
		Dial:   h.httpDialer(address, add, func(*load.Response) error { return nil }),
	}}}, nil
}
