package sandbox

import (
	"encoding/json"
	"fmt"

	"concordat/ledger/base/textfile"
	"concordat/ledger/keys"
	"concordat/node/tools/develop/appdefaults"
)

// admitAll is the settings of a transparency service that anybody may write anything to.
const admitAll = `{"authentication": {"allowUnauthenticated": true},
	"policy": {"policyScript": "export function apply() { return true; }"}}`

// builtinAction switches the built-in application on.
func (s *Sandbox) builtinAction() (Action, error) {
	settings, err := s.builtinSettings()
	args := map[string]any{"name": s.opts.Builtin, "settings": json.RawMessage(settings)}
	if s.opts.HasSafeDefaults {
		appdefaults.ApplyToAction("set_builtin_app", args)
	}
	return Action{"set_builtin_app", args}, err
}

// builtinSettings returns those of the options, or else settings that work at once.
func (s *Sandbox) builtinSettings() (string, error) {
	switch {
	case s.opts.BuiltinSettings != "":
		return s.opts.BuiltinSettings, nil
	case s.opts.Builtin == "transparency":
		return admitAll, nil
	case s.opts.Builtin != "ledger" || s.opts.Users == 0:
		return "{}", nil
	}
	text, err := textfile.ReadBounded(s.commonPath("user0_cert.pem"), textfile.MaxTextSize)
	if err != nil {
		return "", err
	}
	cert, err := keys.ParseCertPEM(text)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf(`{"administrators": [%q]}`, keys.CertID(cert.Raw)), nil
}

// receiptNames returns issuer and subject of COSE receipts. Clients take the issuer for the address
// of the service's keys.
func (s *Sandbox) receiptNames() map[string]any {
	issuer := "127.0.0.1"
	if s.opts.Port != 0 {
		issuer = fmt.Sprintf("%s:%d", issuer, s.opts.Port)
	}
	return map[string]any{"issuer": issuer, "subject": "ledger.signature"}
}
