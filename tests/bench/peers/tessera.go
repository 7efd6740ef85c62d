package peers

import (
	"fmt"
	"strings"

	"concordat/node/tools/load"
)

// Tessera is a transparency log on files, with a small server in this benchmark. It has one node.
func Tessera() Peer { return Peer{"Tessera", startTessera} }

func startTessera(nodes int) (*Target, error) {
	if nodes > 1 {
		return nil, nil
	}
	h, err := newHost()
	if err != nil {
		return nil, err
	}
	list, err := ports(1)
	if err != nil {
		return nil, err
	}
	address := at(list[0])
	err = h.start("tessera", "-dir", "log", "-listen", address, "-cert", h.cert, "-key", h.key)
	if err == nil {
		err = until("the log does not answer", func() error {
			_, err := h.request(address, post("/add", "first"))
			return err
		})
	}
	if err != nil {
		h.stop()
		return nil, err
	}
	// Entries differ, as in practice: a log has no keys.
	add := func(int, int) []byte {
		name := fmt.Sprintf("%d.", sent.Add(1))
		return post("/add?await", name+strings.Repeat("v", ValueSize-len(name)))
	}
	return &Target{Servers: h.pids(), Stop: h.stop, Operations: []Operation{{
		Name: "add, await checkpoint",
		Promise: Promise{
			"a signed checkpoint covers it (one each 100 ms, the library's least)",
			"yes", "no", "yes",
		},
		Shapes: Connections(64, 1024),
		Dial:   h.http(address, add, func(*load.Answer) error { return nil }),
	}}}, nil
}
