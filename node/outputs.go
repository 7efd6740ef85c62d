package node

import (
	"encoding/json"
	"fmt"

	"concordat/ledger/chunk"
	"concordat/node/cluster/join"
	"concordat/node/host/outputs"
)

// writeOutputs writes the files for operators and their tools. The addresses come last, so that a
// tool that waits for them finds the certificates, too.
func (n *Node) writeOutputs() error {
	out := n.opts.Config.Output
	if out.PID != "" {
		if err := n.files.WritePID(n.opts.resolvePath(out.PID)); err != nil {
			return fmt.Errorf("output_files.pid_file: %w", err)
		}
	}
	service, cert := "", []byte(nil)
	// a joining node reads the certificate of the service, and a boot keeps it current itself
	if s := n.id.service; s != nil && !n.opts.isAuto() {
		service, cert = n.opts.Config.Command.ServiceCert, s.cert
	}
	if service != "" {
		backup, err := n.files.PreserveServiceCert(n.opts.resolvePath(service))
		if err != nil {
			return fmt.Errorf("command.service_certificate_file: keeping the certificate of another service: %w", err)
		}
		if backup != "" && n.opts.Config.Command.Type == "Recover" {
			n.opts.Log.Info("recovery: the new service has a new certificate; the previous one is kept",
				"new", service, "kept", backup)
		} else if backup != "" {
			n.opts.Log.Warn("the service's certificate is written over that of another service, which is kept under another name", "new", service, "kept", backup)
		}
	}
	if out.Proposal != "" && n.id.service == nil {
		n.invitation = &join.Invitation{
			Name: out.Proposal, File: n.opts.resolvePath(out.Proposal),
			Certificate: n.opts.resolvePath(out.NodeCert), Now: n.opts.Now, Log: n.opts.Log,
		}
	}
	n.invitation.RecordFormer()
	addresses := map[string]string{}
	for _, l := range n.rpc {
		addresses[l.Name] = l.Addr().String()
	}
	return n.opts.writeOutputFiles([]outputFile{
		{"output_files.node_certificate_file", out.NodeCert, n.id.selfSigned},
		{"command.service_certificate_file", service, cert},
		{"output_files.node_to_node_address_file", out.NodeAddress, map[string]string{"node_to_node_interface": n.peer.Bind}},
		{"output_files.rpc_addresses_file", out.RPCAddresses, addresses},
	})
}

// outputFile is a file that the configuration may name. Its content is bytes, or a value for JSON.
type outputFile struct {
	configKey, name string
	content         any
}

func (o *Options) writeOutputFiles(files []outputFile) (err error) {
	for _, f := range files {
		if f.name == "" {
			continue
		}
		content, ok := f.content.([]byte)
		if !ok {
			if content, err = json.Marshal(f.content); err != nil {
				return err
			}
		}
		if err := outputs.Write(chunk.OS, o.resolvePath(f.name), content,
			outputs.ReadableMode); err != nil {
			return fmt.Errorf("%s: %w", f.configKey, err)
		}
	}
	return nil
}
