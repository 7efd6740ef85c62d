package peers

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"concordat/node/tools/develop/load"
)

// CometBFT is CometBFT with its own key-value application, and without a delay between blocks.
func CometBFT() Peer { return Peer{"CometBFT", startCometBFT} }

func startCometBFT(nodes int) (*Target, error) {
	list, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	h, err := newProcessGroup()
	if err != nil {
		return nil, err
	}
	err = h.startValidators(list[:nodes], list[nodes:])
	address := loopbackAddress(list[0])
	if err == nil {
		err = retryUntilReady("CometBFT commits nothing", func() error {
			b, err := h.sendRequest(address, cometbftWrite(0, 0))
			if err == nil && !bytes.Contains(b, []byte(`"height"`)) {
				err = errors.New(string(b))
			}
			return err
		})
	}
	if err != nil {
		h.stopAll()
		return nil, err
	}
	return &Target{Servers: h.pids(), Stop: h.stopAll, Operations: []Operation{{
		Name:   "broadcast_tx_commit",
		Shapes: Connections(64), Dial: h.httpDialer(address, cometbftWrite, checkRPCResult),
	}}}, nil
}

// uniqueCounter makes entries different.
var uniqueCounter atomic.Int64

// cometbftWrite returns a different transaction each time: the same one would not be accepted
// twice.
func cometbftWrite(conn, i int) []byte {
	tx := fmt.Sprintf("%d=%d.", Key(conn, i), uniqueCounter.Add(1))
	tx += strings.Repeat("v", max(0, ValueSize+strings.IndexByte(tx, '=')+1-len(tx)))
	return postRequest("/",
		fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":"broadcast_tx_commit","params":{"tx":"%s"}}`,
			base64.StdEncoding.EncodeToString([]byte(tx))))
}

func checkRPCResult(a *load.Response) error {
	if !bytes.Contains(a.Body, []byte(`"height"`)) || bytes.Contains(a.Body, []byte(`"error"`)) {
		return fmt.Errorf("the server answered %.300s", a.Body)
	}
	return nil
}

// startValidators writes the files of a network and starts its validators.
func (h *processGroup) startValidators(clients, others []int) error {
	cmd, err := h.newCommand("cometbft", "testnet", "--v", fmt.Sprint(len(clients)),
		"--o", "net", "--populate-persistent-peers=false")
	if err != nil {
		return err
	}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("cometbft testnet: %w", err)
	}
	var all []string
	homes := make([]string, len(clients))
	for i := range clients {
		homes[i] = filepath.Join(h.dir, "net", fmt.Sprintf("node%d", i))
		if err := h.patchCometBFTConfig(filepath.Join(homes[i], "config", "config.toml")); err !=
			nil {
			return err
		}
		show, err := h.newCommand("cometbft", "show-node-id", "--home", homes[i])
		if err != nil {
			return err
		}
		show.Stdout, show.Stderr = nil, nil
		id, err := show.Output()
		if err != nil {
			return fmt.Errorf("cometbft show-node-id: %w", err)
		}
		all = append(all, strings.TrimSpace(string(id))+"@"+loopbackAddress(others[i]))
	}
	for i := range clients {
		if err := h.startServer("cometbft", "start", "--home", homes[i],
			"--proxy_app", "persistent_kvstore", "--log_level", "error",
			"--rpc.laddr", "tcp://"+loopbackAddress(clients[i]), "--p2p.laddr",
			"tcp://"+loopbackAddress(others[i]),
			"--p2p.persistent_peers", strings.Join(all, ",")); err != nil {
			return err
		}
	}
	return nil
}

func (h *processGroup) patchCometBFTConfig(file string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	text := string(b)
	for _, s := range [][2]string{
		{`tls_cert_file = ""`, fmt.Sprintf("tls_cert_file = %q", h.cert)}, {`tls_key_file = ""`, fmt.Sprintf("tls_key_file = %q", h.key)},
		{`timeout_commit = "1s"`, `timeout_commit = "0s"`}, {"max_subscription_clients = 100", "max_subscription_clients = 2000"},
		{`timeout_broadcast_tx_commit = "10s"`, `timeout_broadcast_tx_commit = "30s"`}, {"allow_duplicate_ip = false", "allow_duplicate_ip = true"},
		{"addr_book_strict = true", "addr_book_strict = false"},
	} {
		if !strings.Contains(text, s[0]) && !strings.Contains(text, s[1]) {
			return fmt.Errorf("%s has no line %s", file, s[0])
		}
		text = strings.Replace(text, s[0], s[1], 1)
	}
	return os.WriteFile(file, []byte(text), 0o644)
}
