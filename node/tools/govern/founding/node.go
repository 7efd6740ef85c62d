// node.go writes the folder of an organisation's node. The folder has all that the node needs, and
// no key of the member. Its paths begin at the folder above it, where the node is started.

package founding

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"concordat/ledger/keys"
	"concordat/node/attest/platform"
	"concordat/node/cluster/boot"
	"concordat/node/host/config"
)

const (
	// MainInterface is the name of the interface for clients and members in a new folder.
	MainInterface = "primary_rpc_interface"
	// peerPortOffset is far enough that nodes on neighbouring ports of one machine do not collide.
	peerPortOffset = 1000
	maxPort        = 65535
)

// Addresses say where a node is reached, and where it listens.
type Addresses struct {
	RPC, Peer         string
	rpcBind, peerBind string
	isBindGiven       bool
	// otherNames are further hosts for the node's certificate, with commas between them.
	otherNames string
}

// certificateSection returns node_certificate. Its subject_alt_names take the place of the
// published host, so they begin with that.
func (a Addresses) certificateSection(days int) object {
	section := object{"initial_validity_days": days}
	if a.otherNames == "" {
		return section
	}
	own, _, _ := net.SplitHostPort(a.RPC) // it has been validated
	var names []string
	for host := range strings.SplitSeq(own+","+a.otherNames, ",") {
		kind := "dNSName:"
		if _, err := netip.ParseAddr(host); err == nil {
			kind = "iPAddress:"
		}
		names = append(names, kind+host)
	}
	section["subject_alt_names"] = names
	return section
}

// IsLoopback reports whether only this machine can reach the node.
func (a Addresses) IsLoopback() bool {
	return a.otherNames == "" && IsLoopback(a.RPC, a.Peer, a.rpcBind, a.peerBind)
}

// IsLoopback reports whether all of some addresses, as HOST:PORT, stay on this machine.
func IsLoopback(addresses ...string) bool {
	return !slices.ContainsFunc(addresses, func(address string) bool {
		host, _, _ := net.SplitHostPort(address)
		ip, _ := netip.ParseAddr(host)
		return !ip.IsLoopback() && !strings.EqualFold(host, "localhost")
	})
}

// Binds returns where the node listens for clients, and for other nodes.
func (a Addresses) Binds() (rpc, peer string) { return a.rpcBind, a.peerBind }

// bindPublished returns the addresses with the published ones as the default to listen at.
func (a Addresses) bindPublished() Addresses {
	if !a.isBindGiven {
		a.rpcBind, a.peerBind = a.RPC, a.Peer
	}
	return a
}

// NewAddresses fills in the defaults. bind is a host, or HOST:PORT for another port than rpc has.
func NewAddresses(rpc, peer, bind string) (Addresses, error) {
	host, port, err := splitNewAddress(rpc)
	if err != nil {
		return Addresses{}, fmt.Errorf("--address: %w", err)
	}
	if peer == "" && port+peerPortOffset > maxPort {
		return Addresses{}, fmt.Errorf("there is no port %d: name one for other nodes with --peer-address", port+peerPortOffset)
	}
	peer = cmp.Or(peer, net.JoinHostPort(host, strconv.Itoa(port+peerPortOffset)))
	peerHost, peerPort, err := splitNewAddress(peer)
	if err != nil {
		return Addresses{}, fmt.Errorf("--peer-address: %w", err)
	}
	a := Addresses{
		RPC: rpc, Peer: peer, isBindGiven: bind != "",
		rpcBind: defaultBind(host, port), peerBind: defaultBind(peerHost, peerPort),
	}
	if port == peerPort { // only the hosts tell the two apart
		a = a.bindPublished()
	}
	if a.isBindGiven {
		bindHost, bindPort, err := net.SplitHostPort(bind)
		if err != nil {
			bindHost, bindPort = bind, strconv.Itoa(port)
		}
		if _, ok := parsePort(bindPort); !ok || !isHost(bindHost) || isMalformedName(bindHost) {
			return a, fmt.Errorf("--bind %.80q: want an address of this machine, as 0.0.0.0 or 10.0.0.5:8000", bind)
		}
		a.rpcBind = net.JoinHostPort(bindHost, bindPort)
		a.peerBind = net.JoinHostPort(bindHost, strconv.Itoa(peerPort))
	}
	if a.RPC == a.Peer || a.rpcBind == a.peerBind {
		return a, fmt.Errorf("clients and other nodes cannot share %s: name another port with --peer-address", a.peerBind)
	}
	return a, nil
}

// defaultBind returns all interfaces for a name. The name is meant for others: this machine may
// resolve it to loopback, as Debian does with its own, or not at all while DNS is down.
func defaultBind(host string, port int) string {
	if config.NeedsDNS(host) {
		host = "0.0.0.0"
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}

var (
	nameLabel = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?$`)
	// numericLabel ends no name. Some resolvers would read that name as an IP address.
	numericLabel = regexp.MustCompile(`^([0-9]+|0[xX][0-9A-Fa-f]*)$`)
)

// isMalformedName reports whether a host is neither an IP address nor a name as RFC 1123 has it.
func isMalformedName(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	labels := strings.Split(host, ".")
	return numericLabel.MatchString(labels[len(labels)-1]) ||
		slices.ContainsFunc(labels, func(l string) bool { return !nameLabel.MatchString(l) })
}

// splitNewAddress is stricter than splitAddress, which also reads invitations of earlier releases.
func splitNewAddress(address string) (host string, port int, err error) {
	host, port, err = splitAddress(address)
	if err == nil && isMalformedName(host) {
		return "", 0, fmt.Errorf("%.80q is neither an IP address nor a host name: check its spelling", host)
	}
	return host, port, err
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9]([A-Za-z0-9.-]{0,251}[A-Za-z0-9])?$`)

func isHost(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Zone() == "" || hostName.MatchString(host)
}

func parsePort(text string) (port int, ok bool) {
	port, err := strconv.Atoi(text)
	return port, err == nil && port >= 1 && port <= maxPort && strconv.Itoa(port) == text
}

// splitAddress accepts only an address that others can connect to, also after a restart.
func splitAddress(address string) (host string, port int, err error) {
	host, text, err := net.SplitHostPort(address)
	port, ok := parsePort(text)
	if err != nil || !ok || !isHost(host) || config.IsWildcardAddress(address) {
		return "", 0, fmt.Errorf("%.80q: want the HOST:PORT at which others reach the node, as node.example.com:8000", address)
	}
	return host, port, nil
}

type object = map[string]any

func inNode(name string) string { return path.Join(NodeDir, name) }

// nodeFiles are the content of a node's folder, apart from the operator's key.
type nodeFiles struct {
	config object
	// earlierConfigs are what releases have written for the same arguments. A folder keeps its own.
	earlierConfigs []object
	others         []file
	// trusted is the first content of the service's certificate, which the node keeps current.
	trusted string
	// instruction is the first content of that file, which the node and the folder end.
	instruction boot.Instruction
}

// KeptSnapshots is files_cleanup.max_snapshots in a new folder. A backup can prove the newest
// snapshot only later, so it copies the second. The third is there in case that one is damaged.
const KeptSnapshots = 3

// nodeConfig returns the configuration for every boot. section is the one of the first boot.
func nodeConfig(c *Charter, at Addresses, name string, section object) object {
	days := c.Rules.CertificateDays
	certificate := at.certificateSection(days)
	if c.Curve == CurveP256 {
		certificate["curve_id"] = "Secp256R1"
	}
	attestation := object{"platform": c.Code.Platform}
	output := object{
		"node_certificate_file": inNode("nodecert.pem"), "pid_file": inNode("node.pid"),
		"join_proposal_file": inNode("join_proposal.json"),
	}
	if c.Code.CanSeal() {
		output["sealed_ledger_secret_location"] = inNode("sealed")
	}
	if c.Code.Platform == platform.Virtual {
		attestation["virtual_sealing_key_file"] = inNode("virtual_sealing.key")
	} else {
		attestation["collateral_directory"] = inNode("collateral")
	}
	switch c.Code.Platform { // neither QEMU nor Azure hands over the processor's certificates
	case platform.SNP:
		attestation["snp_endorsements_servers"] = []object{{"type": "AMD"}}
	case platform.AzureSNP:
		attestation["snp_endorsements_servers"] = []object{{"type": "AMD"}, {"type": "Azure"}}
	}
	if floor := c.Code.Minimums(); floor != nil {
		attestation["snp_minimum_tcb_versions"] = floor
	}
	if c.Code.allowsFirmwareOnly() {
		attestation["snp_allow_firmware_only"] = true
	}
	return object{
		"network": object{
			"node_to_node_interface": object{
				"bind_address": at.peerBind, "published_address": at.Peer,
			},
			"rpc_interfaces": object{MainInterface: object{
				"bind_address": at.rpcBind, "published_address": at.RPC,
				"enabled_operator_features": []string{"LedgerChunkRead", "SnapshotRead"},
			}},
		},
		"command": object{
			"type": "Auto", "service_certificate_file": inNode(serviceCertFile), name: section,
			"recover": object{"initial_service_certificate_validity_days": days},
		},
		"operator": object{
			"certificate_file": inNode(operatorCertFile),
			"private_key_file": inNode(operatorKeyFile),
		},
		"node_certificate": certificate,
		"ledger":           object{"directory": inNode("ledger"), "state_directory": inNode("state")},
		"snapshots": object{
			"directory": inNode("snapshots"), "backup_fetch": object{"enabled": true},
		},
		"files_cleanup": object{"max_snapshots": KeptSnapshots},
		"logging":       object{"host_level": config.NoticeLevel},
		"attestation":   attestation,
		"output_files":  output,
	}
}

func (n *nodeFiles) setConfig(c *Charter, at Addresses, name string, section object) {
	n.config = nodeConfig(c, at, name, section)
	for _, bound := range []Addresses{at, at.bindPublished()} {
		limited := nodeConfig(c, bound, name, section)
		logging := maps.Clone(limited)
		delete(logging, "logging")
		unlimited := maps.Clone(logging)
		delete(unlimited, "files_cleanup")
		n.earlierConfigs = append(n.earlierConfigs, limited, logging, unlimited)
	}
}

func founderFiles(c *Charter, at Addresses, constitution string) nodeFiles {
	n := nodeFiles{instruction: toFound}
	add := func(name, content string) string {
		n.others = append(n.others, file{name: inNode(name), content: []byte(content)})
		return inNode(name)
	}
	var members []object
	var operators []string
	for _, card := range c.Cards {
		dir := "members/" + card.Name + "/"
		members = append(members, object{
			"certificate_file":           add(dir+memberCertFile, card.MemberCert),
			"encryption_public_key_file": add(dir+"member_enc_pubk.pem", card.RecoveryKey),
			"data_json_file":             add(dir+"data.json", string(encodeFile(card.memberData()))),
		})
		operators = append(operators, add(dir+operatorCertFile, card.OperatorCert))
	}
	start := object{
		"constitution_files": []string{add("constitution.js", constitution)},
		"members":            members, "operator_certificate_files": operators,
		"service_configuration":                     object{"recovery_threshold": c.Threshold},
		"initial_service_certificate_validity_days": c.Rules.CertificateDays,
		// clients of a transparency service look for its keys at the issuer
		"cose_signatures": object{"issuer": c.Address, "subject": "ledger.signature"},
	}
	if c.Rules.Closed {
		start["closed"] = true
	}
	n.setConfig(c, at, "start", start)
	return n
}

func joinerFiles(c *Charter, at Addresses, target, trusted string) nodeFiles {
	n := nodeFiles{trusted: trusted}
	n.setConfig(c, at, "join", object{"target_rpc_address": target})
	return n
}

// operatorKeyForNode returns the operator's key in a form that a node reads. A node starts without
// a person, so its copy has no passphrase.
func (f *Folder) operatorKeyForNode() ([]byte, error) {
	if f.unlockedOperatorKey != nil {
		return f.unlockedOperatorKey, nil
	}
	key, err := readFile(f.path(operatorKeyFile))
	if _, unreadable := keys.ParsePrivateKeyPEM(key); err == nil && unreadable != nil {
		key, err = f.KeyReader.ReadKey(f.path(operatorKeyFile))
		f.unlockedOperatorKey = key
	}
	if err != nil {
		return nil, fmt.Errorf("your operator's key: %w", err)
	}
	return key, nil
}

// UnlockOperatorKey asks now for the passphrase that writing the node's files would ask for, if
// there is one. A command calls it before it waits for others, since its user may leave meanwhile.
func (f *Folder) UnlockOperatorKey() error {
	_, err := f.operatorKeyForNode()
	return err
}

// writeNode writes the configuration last, so that no node starts with a part of its files.
func (f *Folder) writeNode(n nodeFiles) error {
	if IsExported(f.dir) {
		return fmt.Errorf("this folder's node runs in Kubernetes: name no address; or, if that node is in no open service, uninstall its release, delete its volumes, and remove %s/", ExportDir)
	}
	key, err := f.operatorKeyForNode()
	if err != nil {
		return err
	}
	files := slices.Concat(n.others, []file{
		{inNode(operatorKeyFile), key, true},
		{inNode(operatorCertFile), []byte(f.Card.OperatorCert), false},
	})
	if n.trusted != "" && !f.exists(inNode(serviceCertFile)) {
		files = append(files, file{name: inNode(serviceCertFile), content: []byte(n.trusted)})
	}
	if name := inNode(boot.InstructionName); n.instruction.Task != boot.Unstated &&
		!f.HasNode() && !f.exists(name) {
		files = append(files, file{name: name, content: n.instruction.Encode()})
	}
	existing, _ := readFile(f.path(NodeConfigFile)) // createFiles refuses an unreadable one
	for _, earlier := range n.earlierConfigs {
		if bytes.Equal(existing, encodeFile(earlier)) {
			n.config = earlier
		}
	}
	err = f.createFiles(append(files, file{name: NodeConfigFile, content: encodeFile(n.config)}))
	if err != nil {
		return fmt.Errorf("%w: give the same arguments as before; or, if that node is in no open service, stop it and remove %s/", err, NodeDir)
	}
	return nil
}
