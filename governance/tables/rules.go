package tables

// Rules has the tables whose one row is the arguments of an action, by that action.
var Rules = map[string]string{
	"set_node_replacement":      NodesReplacement,
	"set_certificate_renewal":   CertificateRenewal,
	"set_certificate_authority": AuthorityRequestTable,
	"set_root_recording":        RootRecording,
	"set_js_runtime_options":    JSRuntimeOptions,
}
