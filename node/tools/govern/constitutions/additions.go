// additions.go has the texts that Complete can put after a constitution.

package constitutions

import (
	"slices"

	"concordat/governance/constitution"
)

// addOnActions has the actions of each file of the default constitution that can follow any other.
var addOnActions = map[string][]string{
	"replacement.js": {"set_node_replacement", "remove_node_replacement"},
	"renewal.js":     {"set_certificate_renewal", "remove_certificate_renewal"},
	"models.js":      {"set_model", "remove_model"},
	"roots.js":       {"set_root_recording", "remove_root_recording"},
	"recovery.js": {
		"set_recovery_approval", "remove_recovery_approval",
		"set_certificate_authority", "remove_certificate_authority",
	},
	"builtin.js":       {"set_builtin_app", "remove_builtin_app", "set_scitt_configuration"},
	"organisations.js": {"admit_organisation", "expel_organisation"},
	"upgrade.js":       {"set_code_upgrade", "remove_code_upgrade"},
	"moves.js":         {"move_node", "cancel_node_move"},
	"accounts.js":      {"renew_user"},
	"followers.js":     {"set_follower_keys", "remove_follower_keys"},
	"authorities.js":   {"set_organisation_authority", "remove_organisation_authority"},
	"rotation.js":      {"rotate_organisation_keys"},
	"former.js":        {"allow_revoked_keys", "record_former_member"},
	"disclosures.js":   {"set_disclosure", "remove_disclosure"},
	"erasure.js":       {"set_erasure", "accept_keyring_loss"},
	"postquantum.js":   {"set_post_quantum"},
	"readers.js":       {"set_closed_service", "remove_closed_service", "set_reader", "remove_reader"},
	"recoverykey.js":   {"set_hybrid_recovery_key"},
	"virtual.js": {
		VirtualAction, "remove_virtual_host_data",
		"add_virtual_measurement", "remove_virtual_measurement",
	},
}

// VirtualAction is one of the actions by which members admit nodes of the virtual platform.
const VirtualAction = "add_virtual_host_data"

// HowToAdd is the advice for a service whose constitution lacks one of Concordat's actions.
const HowToAdd = "members add it by a vote for the text of `concordat gov constitution --upgrade`"

// AddOnActions returns the actions that Complete adds to a constitution that has none of them.
func AddOnActions() (names []string) {
	for _, f := range constitution.Files() {
		names = append(names, addOnActions[f.Name]...)
	}
	return slices.Clip(names)
}

// sharedNames are the names of CCF's constitution that the add-ons use, with a declaration for a
// constitution that lacks one. The functions exist from the first line of a text on, so they also
// mend a text that has add-ons already, and throws in them.
var sharedNames = map[string]string{
	"Action": `class Action {
  constructor(validate, apply) {
    this.validate = validate;
    this.apply = apply;
  }
}
`,
	"getSingletonKvKey": `function getSingletonKvKey() {
  return new ArrayBuffer(8);
}
`,
	"invalidateOtherOpenProposals": `function invalidateOtherOpenProposals(proposalId) {
  const proposals = ccf.kv["public:ccf.gov.proposals_info"];
  proposals.forEach((row, key) => {
    const info = ccf.bufToJsonCompatible(row);
    if (info.state === "Open" && ccf.bufToStr(key) !== proposalId) {
      proposals.set(key, ccf.jsonCompatibleToBuf({ ...info, state: "Dropped" }));
    }
  });
}
`,
	"checkNone": `function checkNone(args) {
  if (args !== null && args !== undefined) {
    throw new Error("the action has no arguments");
  }
}
`,
	"checkType": `function checkType(value, type, field) {
  const wanted = type.replace(/\?$/, "");
  const fits = { array: Array.isArray(value), integer: Number.isInteger(value) }[wanted] ?? typeof value === wanted;
  if (!fits && (wanted === type || (value !== null && value !== undefined))) {
    throw new Error(field + " must be of type " + wanted);
  }
}
`,
}

// queryReset follows a set_js_app that does not know the row raw_query. Its name is in single
// quotes, since in double quotes it marks a set_js_app that writes the row.
const queryReset = `// An app that this constitution deploys gets request.query decoded, as in CCF before 7.0.10, unless
// it says "decode_query": false. Another constitution may have left a row that says otherwise.
if (typeof actions.get("set_js_app") === "object") {
  const original = actions.get("set_js_app");
  const apply = (...args) => {
    const flags = ccf.kv["public:ccf.gov.interpreter.flush"];
    const key = ccf.strToBuf('raw_query');
    if (flags.has(key)) {
      flags.delete(key);
    }
    return original.apply(...args);
  };
  actions.set("set_js_app", Object.create(original, { apply: { value: apply, writable: true } }));
}
`

// foundersGuard keeps a founder from deciding alone. CCF's rules count only active members, and at
// first the founder is the only one. It waits for all founders and not for most, because the rule
// may give each of them a veto.
const foundersGuard = `// The voting rule above decides, with two exceptions for the founding. It accepts nothing until all
// founders have joined. And a copy of the opening that comes too late does not pass without a
// ballot, because it would replace the service's certificate authority.
{
  const rule = resolve;
  resolve = (proposal, proposerId, votes, proposalId) => {
    const decision = rule(proposal, proposerId, votes, proposalId);
    if (decision === "Open" || decision === "Rejected") {
      return decision;
    }
    const table = (name) => ccf.kv["public:ccf.gov." + name];
    const service = ccf.bufToJsonCompatible(table("service.info").get(new ArrayBuffer(8)));
    let waits = false;
    if (service.status === "Opening") {
      table("members.info").forEach((row, id) => {
        // The first transaction wrote the certificates of the founders, and a vote all others.
        const isFounder = table("members.certs").getVersionOfPreviousWrite(id) === 1;
        waits ||= isFounder && ccf.bufToJsonCompatible(row).status !== "Active";
      });
    } else if (service.status === "Open" && votes.length === 0) {
      const has = (name) => proposal.includes('{"name":"' + name + '"');
      waits = has("transition_service_to_open") && has("set_certificate_authority");
    }
    return waits ? "Open" : decision;
  };
}
`

// acceptAll is the rule of a sandbox without votes.
const acceptAll = `// This sandbox accepts each valid proposal at once, whatever rule stands above.
resolve = (proposal, proposerId, votes) => "Accepted";
`
