package gov

import (
	"slices"
	"strings"
)

var (
	text     = jsonObject{"type": "string"}
	number   = jsonObject{"type": "integer", "minimum": 0}
	boolean  = jsonObject{"type": "boolean"}
	bytes64  = jsonObject{"type": "string", "format": "byte"}
	id       = jsonObject{"type": "string", "pattern": "^[a-f0-9]{64}$"}
	anyValue = jsonObject{"nullable": true}
)

// objectSchema returns the schema of an object with these members. All are required, except those
// whose name ends in "?".
func objectSchema(members jsonObject) jsonObject {
	properties, required := jsonObject{}, []string{}
	for name, schema := range members {
		if bare, optional := strings.CutSuffix(name, "?"); optional {
			properties[bare] = schema
		} else {
			properties[name] = schema
			required = append(required, name)
		}
	}
	out := jsonObject{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = sortInPlace(required)
	}
	return out
}

// allowExtraMembers allows further members beside those of the shape.
func allowExtraMembers(shape jsonObject) jsonObject {
	shape["additionalProperties"] = true
	return shape
}

func mapOf(schema jsonObject) jsonObject {
	return jsonObject{"type": "object", "additionalProperties": schema}
}

func arrayOf(schema jsonObject) jsonObject { return jsonObject{"type": "array", "items": schema} }

func listOf(name string) jsonObject {
	return objectSchema(jsonObject{
		"value": arrayOf(schemaRef(name)), "nextLink?": jsonObject{
			"type": "string", "format": "uri",
		},
	})
}

func oneOf(values ...string) jsonObject { return jsonObject{"type": "string", "enum": values} }

// schemas are the shapes of responses and payloads.
var schemas = jsonObject{
	"Approval": objectSchema(jsonObject{
		"previous_root": id, "previous_service": id, "service": id, "transaction_id": text,
	}),
	"ApprovalStatus": objectSchema(jsonObject{
		"rule": boolean, "ready": boolean, "waitingFor": text, "needed": number,
		"approved": arrayOf(id), "missing": arrayOf(id), "approval": schemaRef("Approval"),
	}),
	"Ballot":    objectSchema(jsonObject{"ballot": text}),
	"CheckIn":   objectSchema(jsonObject{"seqno": number, "service": id}),
	"Readiness": readinessSchema,

	"KeyringReport":     keyringReportSchema,
	"FollowerKey":       followerKeySchema,
	"FollowerKeyStatus": followerKeyStatusSchema,

	"EncryptedShare": objectSchema(jsonObject{
		"commitments?": bytes64, "encryptedShare": bytes64, "memberId": id,
		"nodeKeys?": jsonObject{"type": "object", "additionalProperties": text},
	}),
	"Error": objectSchema(jsonObject{"error": objectSchema(jsonObject{
		"code": text, "message": text, "details?": arrayOf(jsonObject{"type": "object"}),
	})}),
	"JavaScriptApp": objectSchema(
		jsonObject{"endpoints": mapOf(mapOf(jsonObject{"anyOf": []jsonObject{
			schemaRef("JavaScriptEndpoint"), schemaRef("StoredJavaScriptEndpoint"),
		}}))}),
	"Former":     formerMemberSchema,
	"FormerList": listOf("Former"),

	"Authority":     objectSchema(jsonObject{"name": text, "certs": text}),
	"AuthorityList": listOf("Authority"),
	"Revoked":       objectSchema(jsonObject{"revoked": number}),

	"JoinPolicy":   joinPolicySchema,
	"Jwk":          jwkSchema,
	"Member":       memberSchema,
	"MemberList":   listOf("Member"),
	"Module":       objectSchema(jsonObject{"moduleName": text}),
	"ModuleList":   listOf("Module"),
	"Node":         nodeSchema,
	"NodeList":     listOf("Node"),
	"Overview":     overviewSchema,
	"Preview":      previewSchema,
	"PreviewValue": previewValueSchema,
	"Proposal":     proposalSchema,
	"Rules":        mapOf(anyValue),
	"Root":         objectSchema(jsonObject{"root": text, "service": text, "transaction_id": text}),
	"ProposalHistory": objectSchema(jsonObject{
		"proposalId": id, "events": arrayOf(objectSchema(jsonObject{
			"what": text, "memberId?": id, "transactionId": text, "createdAt?": number,
		})),
	}),
	"SignedProposal": objectSchema(jsonObject{"request": text, "root": text}),
	"ProposalList":   listOf("Proposal"),
	"ProposalText": allowExtraMembers(
		objectSchema(jsonObject{"actions": arrayOf(allowExtraMembers(objectSchema(jsonObject{
			"name": text, "args?": anyValue,
		})))})),
	"ScriptFailure": objectSchema(jsonObject{"reason": text, "trace?": text}),
	"ServiceInfo":   serviceSchema,
	"Share": objectSchema(jsonObject{
		"share?":        bytes64,
		"sealedShares?": jsonObject{"type": "object", "additionalProperties": bytes64},
	}),
	"ShareSubmission": objectSchema(jsonObject{
		"fullKeySubmitted": boolean, "message": text, "recoveryThreshold": number,
		"submittedCount": number,
	}),
	"StateDigest": objectSchema(jsonObject{"memberId": id, "stateDigest": text}),
	"Text":        text,
	"Transaction": objectSchema(jsonObject{
		"status": oneOf("Unknown", "Pending", "Committed", "Invalid"), "transactionId": text,
	}),
	"User": objectSchema(jsonObject{
		"account?": id, "certificate": text, "userData": anyValue, "userId": id,
		"formerCertificate?": objectSchema(jsonObject{"id": id, "until": text}),
	}),
	"UserList": listOf("User"),
	// The deployed form, for case=original. Properties that the service does not know are kept.
	"StoredJavaScriptEndpoint": jsonObject{
		"type": "object", "required": []string{"authn_policies", "js_function", "js_module"},
		"additionalProperties": true,
		"properties": jsonObject{
			"authn_policies": arrayOf(jsonObject{}), "js_function": text, "js_module": text,
		},
	},
	"JavaScriptEndpoint": objectSchema(jsonObject{
		"authnPolicies": arrayOf(jsonObject{}), "forwardingRequired": oneOf("sometimes",
			"always", "never"), "jsFunction": text, "jsModule": text,
		"mode": oneOf("readwrite", "readonly", "historical"), "openApi": anyValue,
		"redirectionStrategy": oneOf("none", "to_primary", "to_backup"),
	}),
}

var proposalSchema = objectSchema(jsonObject{
	"ballotCount": number, "ballotSubmitters": jsonObject{"type": "array", "items": id},
	"failure?":    schemaRef("ScriptFailure"),
	"finalVotes?": mapOf(boolean), "proposalId": id,
	"proposalState": oneOf("Open", "Accepted", "Withdrawn", "Rejected", "Failed", "Dropped"),
	"proposerId":    id,
	"voteFailures?": mapOf(schemaRef("ScriptFailure")),
})

var memberSchema = objectSchema(jsonObject{
	"certificate?": text, "memberData": anyValue, "memberId": id, "publicEncryptionKey?": text,
	"recoveryRole": oneOf("NonParticipant", "Participant", "Owner"),
	"status":       oneOf("Accepted", "Active"),
})

var nodeSchema = objectSchema(jsonObject{
	"certificate?": text, "nodeData": anyValue, "nodeId": id, "quoteInfo": jsonObject{
		"type": "object",
	},
	"code?": text, "operator?": id, "retiredCommitted": boolean,
	"rpcInterfaces": mapOf(objectSchema(jsonObject{"protocol?": text, "publishedAddress": text})),
	"status":        oneOf("Pending", "Trusted", "Retired"),
})

var overviewSchema = objectSchema(jsonObject{
	"warnings": arrayOf(objectSchema(jsonObject{"code": text, "text": text})),
	"decided": arrayOf(objectSchema(jsonObject{
		"table": text, "more": number, "removed": boolean,
		"rows": arrayOf(objectSchema(jsonObject{"key": text, "seqno": number, "value": text})),
	})),
})

var serviceSchema = objectSchema(jsonObject{
	"certificate": text, "creationTransactionId?": text, "postQuantumFrom?": number,
	"previousServiceCreationTransactionId?": text, "recoveryCount": number, "serviceData": anyValue,
	"status": oneOf("Opening", "Open", "WaitingForRecoveryShares", "Recovering"),
	"configuration?": objectSchema(jsonObject{
		"maximumNodeCertificateValidityDays":    number,
		"maximumServiceCertificateValidityDays": number,
		"recentCoseProposalsWindowSize":         number, "recoveryThreshold": number,
	}),
})

var joinPolicySchema = objectSchema(jsonObject{
	"sgx":     objectSchema(jsonObject{"measurements": arrayOf(text)}),
	"virtual": objectSchema(jsonObject{"measurements": arrayOf(text), "hostData": arrayOf(text)}),
	"snp": objectSchema(jsonObject{
		"measurements": arrayOf(text), "hostData": mapOf(text),
		"uvmEndorsements": mapOf(mapOf(objectSchema(jsonObject{"svn": text}))),
		"tcbVersions":     mapOf(jsonObject{"type": "object"}),
	}),
	"intel?": objectSchema(jsonObject{
		"tcbStatuses": mapOf(objectSchema(jsonObject{"advisories": arrayOf(text)})),
	}),
})

var jwkSchema = objectSchema(jsonObject{
	"caCertBundles": mapOf(text),
	"issuers": mapOf(objectSchema(jsonObject{
		"autoRefresh": boolean, "caCertBundleName?": text,
		"refresh?": objectSchema(jsonObject{
			"lastAttempt": text, "lastSuccess?": text, "reason?": text,
		}),
	})),
	"keys": mapOf(arrayOf(objectSchema(jsonObject{
		"constraint": jsonObject{"type": "string", "nullable": true}, "issuer": text,
		"publicKey": text,
	}))),
})

func sortInPlace(names []string) []string {
	slices.Sort(names)
	return names
}

var outcomeSchema = jsonObject{"state?": oneOf("Open", "Accepted", "Rejected"), "failure?": text}

var previewSchema = objectSchema(jsonObject{
	"proposalId?": id, "proposerId": id, "transactionId": text, "valid": boolean, "refusal?": text,
	"applies": boolean, "failure?": text, "votesNeeded?": number,
	"resolution?": objectSchema(jsonObject{
		"now": objectSchema(outcomeSchema), "afterYesOf": arrayOf(objectSchema(jsonObject{
			"memberId": id, "state?": outcomeSchema["state?"], "failure?": text,
		})),
		"votes": mapOf(boolean), "voteFailures": mapOf(schemaRef("ScriptFailure")),
	}),
	"warnings": arrayOf(objectSchema(jsonObject{"code": text, "text": text, "action?": number})),
	"effects":  arrayOf(objectSchema(jsonObject{"name": text, "text": text})),
	"drops":    arrayOf(id),
	"changes": arrayOf(objectSchema(jsonObject{"table": text,
		"rows": arrayOf(objectSchema(jsonObject{
			"key": text, "change": oneOf("added", "removed", "changed"),
			"old?": schemaRef("PreviewValue"),
			"new?": schemaRef("PreviewValue"), "lines": arrayOf(text), "omitted?": number,
		}))})),
	"truncated": boolean,
	"omitted":   objectSchema(jsonObject{"rows?": mapOf(number), "warnings?": boolean}),
})

var previewValueSchema = objectSchema(jsonObject{
	"kind": oneOf("json", "certificate", "text", "binary", "present"), "size": number,
	"sha256": text, "json?": anyValue, "hex?": text,
	"certificates?": arrayOf(objectSchema(jsonObject{
		"subject": text, "id": text, "key": text, "notBefore": text, "notAfter": text,
	})),
})
