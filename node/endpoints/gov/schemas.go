package gov

import (
	"slices"
	"strings"
)

var (
	text    = object{"type": "string"}
	number  = object{"type": "integer", "minimum": 0}
	boolean = object{"type": "boolean"}
	bytes64 = object{"type": "string", "format": "byte"}
	id      = object{"type": "string", "pattern": "^[a-f0-9]{64}$"}
	free    = object{"nullable": true}
)

// shape returns the schema of an object with these members. All are required, except those whose
// name ends in "?".
func shape(members object) object {
	properties, required := object{}, []string{}
	for name, schema := range members {
		if bare, optional := strings.CutSuffix(name, "?"); optional {
			properties[bare] = schema
		} else {
			properties[name] = schema
			required = append(required, name)
		}
	}
	out := object{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = sorted(required)
	}
	return out
}

// open allows further members beside those of the shape.
func open(shape object) object {
	shape["additionalProperties"] = true
	return shape
}

func mapOf(schema object) object { return object{"type": "object", "additionalProperties": schema} }

func arrayOf(schema object) object { return object{"type": "array", "items": schema} }

func listOf(name string) object {
	return shape(object{
		"value": arrayOf(ref(name)), "nextLink?": object{"type": "string", "format": "uri"},
	})
}

func oneOf(values ...string) object { return object{"type": "string", "enum": values} }

// schemas are the shapes of answers and payloads.
var schemas = object{
	"Ballot": shape(object{"ballot": text}),
	"EncryptedShare": shape(object{
		"commitments?": bytes64, "encryptedShare": bytes64, "memberId": id,
	}),
	"Error": shape(object{"error": shape(object{
		"code": text, "message": text, "details?": arrayOf(object{"type": "object"}),
	})}),
	"JavaScriptApp": shape(object{"endpoints": mapOf(mapOf(object{"anyOf": []object{
		ref("JavaScriptEndpoint"), ref("StoredJavaScriptEndpoint"),
	}}))}),
	"JoinPolicy":   joinPolicySchema,
	"Jwk":          jwkSchema,
	"Member":       memberSchema,
	"MemberList":   listOf("Member"),
	"Module":       shape(object{"moduleName": text}),
	"ModuleList":   listOf("Module"),
	"Node":         nodeSchema,
	"NodeList":     listOf("Node"),
	"Overview":     overviewSchema,
	"Preview":      previewSchema,
	"PreviewValue": previewValueSchema,
	"Proposal":     proposalSchema,
	"Root":         shape(object{"root": text, "service": text, "transaction_id": text}),
	"ProposalHistory": shape(object{
		"proposalId": id, "events": arrayOf(shape(object{
			"what": text, "memberId?": id, "transactionId": text, "createdAt?": number,
		})),
	}),
	"SignedProposal": shape(object{"request": text, "root": text}),
	"ProposalList":   listOf("Proposal"),
	"ProposalText": open(shape(object{"actions": arrayOf(open(shape(object{
		"name": text, "args?": free,
	})))})),
	"ScriptFailure": shape(object{"reason": text, "trace?": text}),
	"ServiceInfo":   serviceSchema,
	"Share":         shape(object{"share": bytes64}),
	"ShareSubmission": shape(object{
		"fullKeySubmitted": boolean, "message": text, "recoveryThreshold": number,
		"submittedCount": number,
	}),
	"StateDigest": shape(object{"memberId": id, "stateDigest": text}),
	"Text":        text,
	"Transaction": shape(object{
		"status": oneOf("Unknown", "Pending", "Committed", "Invalid"), "transactionId": text,
	}),
	"User":     shape(object{"certificate": text, "userData": free, "userId": id}),
	"UserList": listOf("User"),
	// The deployed form, for case=original. Properties that the service does not know are kept.
	"StoredJavaScriptEndpoint": object{
		"type": "object", "required": []string{"authn_policies", "js_function", "js_module"},
		"additionalProperties": true,
		"properties": object{
			"authn_policies": arrayOf(object{}), "js_function": text, "js_module": text,
		},
	},
	"JavaScriptEndpoint": shape(object{
		"authnPolicies": arrayOf(object{}), "forwardingRequired": oneOf("sometimes",
			"always", "never"), "jsFunction": text, "jsModule": text,
		"mode": oneOf("readwrite", "readonly", "historical"), "openApi": free,
		"redirectionStrategy": oneOf("none", "to_primary", "to_backup"),
	}),
}

var proposalSchema = shape(object{
	"ballotCount": number, "ballotSubmitters": object{"type": "array", "items": id},
	"failure?":    ref("ScriptFailure"),
	"finalVotes?": mapOf(boolean), "proposalId": id,
	"proposalState": oneOf("Open", "Accepted", "Withdrawn", "Rejected", "Failed", "Dropped"),
	"proposerId":    id,
	"voteFailures?": mapOf(ref("ScriptFailure")),
})

var memberSchema = shape(object{
	"certificate?": text, "memberData": free, "memberId": id, "publicEncryptionKey?": text,
	"recoveryRole": oneOf("NonParticipant", "Participant", "Owner"),
	"status":       oneOf("Accepted", "Active"),
})

var nodeSchema = shape(object{
	"certificate?": text, "nodeData": free, "nodeId": id, "quoteInfo": object{"type": "object"},
	"code?": text, "operator?": id, "retiredCommitted": boolean,
	"rpcInterfaces": mapOf(shape(object{"protocol?": text, "publishedAddress": text})),
	"status":        oneOf("Pending", "Trusted", "Retired"),
})

var overviewSchema = shape(object{
	"warnings": arrayOf(shape(object{"code": text, "text": text})),
	"decided": arrayOf(shape(object{
		"table": text, "more": number, "removed": boolean,
		"rows": arrayOf(shape(object{"key": text, "seqno": number, "value": text})),
	})),
})

var serviceSchema = shape(object{
	"certificate": text, "creationTransactionId?": text,
	"previousServiceCreationTransactionId?": text, "recoveryCount": number, "serviceData": free,
	"status": oneOf("Opening", "Open", "WaitingForRecoveryShares", "Recovering"),
	"configuration?": shape(object{
		"maximumNodeCertificateValidityDays":    number,
		"maximumServiceCertificateValidityDays": number,
		"recentCoseProposalsWindowSize":         number, "recoveryThreshold": number,
	}),
})

var joinPolicySchema = shape(object{
	"sgx":     shape(object{"measurements": arrayOf(text)}),
	"virtual": shape(object{"measurements": arrayOf(text), "hostData": arrayOf(text)}),
	"snp": shape(object{
		"measurements": arrayOf(text), "hostData": mapOf(text),
		"uvmEndorsements": mapOf(mapOf(shape(object{"svn": text}))),
		"tcbVersions":     mapOf(object{"type": "object"}),
	}),
	"intel?": shape(object{"tcbStatuses": mapOf(shape(object{"advisories": arrayOf(text)}))}),
})

var jwkSchema = shape(object{
	"caCertBundles": mapOf(text),
	"issuers": mapOf(shape(object{
		"autoRefresh": boolean, "caCertBundleName?": text,
		"refresh?": shape(object{"lastAttempt": text, "lastSuccess?": text, "reason?": text}),
	})),
	"keys": mapOf(arrayOf(shape(object{
		"constraint": object{"type": "string", "nullable": true}, "issuer": text, "publicKey": text,
	}))),
})

func sorted(names []string) []string {
	slices.Sort(names)
	return names
}

var outcomeSchema = object{"state?": oneOf("Open", "Accepted", "Rejected"), "failure?": text}

var previewSchema = shape(object{
	"proposalId?": id, "proposerId": id, "transactionId": text, "valid": boolean, "refusal?": text,
	"applies": boolean, "failure?": text,
	"resolution?": shape(object{
		"now": shape(outcomeSchema), "afterYesOf": arrayOf(shape(object{
			"memberId": id, "state?": outcomeSchema["state?"], "failure?": text,
		})),
		"votes": mapOf(boolean), "voteFailures": mapOf(ref("ScriptFailure")),
	}),
	"warnings": arrayOf(shape(object{"code": text, "text": text, "action?": number})),
	"effects":  arrayOf(shape(object{"name": text, "text": text})),
	"drops":    arrayOf(id),
	"changes": arrayOf(shape(object{"table": text, "rows": arrayOf(shape(object{
		"key": text, "change": oneOf("added", "removed", "changed"), "old?": ref("PreviewValue"),
		"new?": ref("PreviewValue"), "lines": arrayOf(text), "omitted?": number,
	}))})),
	"truncated": boolean,
	"omitted":   shape(object{"rows?": mapOf(number), "warnings?": boolean}),
})

var previewValueSchema = shape(object{
	"kind": oneOf("json", "certificate", "text", "binary", "present"), "size": number,
	"sha256": text, "json?": free, "hex?": text,
	"certificates?": arrayOf(shape(object{
		"subject": text, "id": text, "key": text, "notBefore": text, "notAfter": text,
	})),
})
