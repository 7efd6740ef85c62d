package action

import "concordat/governance/tables"

// Fields that several actions have.
var (
	memberID = Field{
		Name: "member_id", Flag: "member", Kind: ID, Of: "member", Required: true, Example: "2f1a…",
		About: "the member's id or certificate",
	}
	userID = Field{
		Name: "user_id", Flag: "user", Kind: ID, Of: "user", Required: true, Example: "2f1a…",
		About: "the user's id or certificate",
	}
	nodeID = Field{
		Name: "node_id", Flag: "node", Kind: ID, Of: "node", Required: true, Example: "2f1a…",
		About: "the node's id",
	}
	validFrom = Field{
		Name: "valid_from", Flag: "from", Kind: Time, Required: true, Default: "today",
		Example: "2026-01-31", About: "first day of the certificate",
	}
	validityDays = Field{
		Name: "validity_period_days", Flag: "days", Kind: Number, Min: 1,
		Default: "as long as the service allows", Example: "90",
		About: "how many days the certificate is valid",
	}
	issuer = Field{
		Name: "issuer", Kind: Text, Required: true, Example: "https://issuer.example",
		About: "the issuer's address, as its tokens name it",
	}
	bundle = Field{
		Name: "name", Kind: Text, Required: true, Example: "issuers",
		About: "the name of the certificates",
	}
	cpuid = Field{
		Name: "cpuid", Kind: Hex, Digits: 8, Required: true, Example: "00a00f11",
		About: "the kind of processor",
	}
	status = Field{
		Name: "status", Kind: Choice, Choices: flawedTCBStatuses, Required: true,
		Example: "SWHardeningNeeded",
		About:   "what Intel says of the platform",
	}
)

// flawedTCBStatuses are Intel's statuses of platforms that members may accept.
var flawedTCBStatuses = []string{
	"SWHardeningNeeded", "ConfigurationNeeded", "ConfigurationAndSWHardeningNeeded", "OutOfDate",
	"OutOfDateConfigurationNeeded",
}

const (
	maxThreshold = 254
	daySeconds   = 86400
)

// actionTable has every action of the default constitution and of the files that add to it.
var actionTable = []Action{
	admission, expulsion, rotation, allowRevoked, recordFormer,
	setOrgAuthority, removeOrgAuthority,
	{
		Name: "set_member", Topic: People,
		About:         "Add a member, or replace a member's keys and data",
		titleTemplate: "Add member {cert}", describe: describeSetMember, checkArgs: checkMember,
		Fields: []Field{
			{Name: "cert", Kind: Certificate, Required: true, Example: "dave_cert.pem", About: "the member's certificate"},
			{Name: "encryption_pub_key", Flag: "encryption-key", Kind: Key, Default: "no recovery share", Example: "dave_enc_pubk.pem", About: "public key for which the member's recovery share is sealed"},
			{Name: "member_data", Flag: "data", Kind: Data, Example: "organisation=Dave", About: "public data about the member"},
			{Name: "recovery_role", Kind: Choice, Choices: []string{"NonParticipant", "Participant", "Owner"}, Default: "Participant with an encryption key", Example: "Owner", About: "an Owner recovers the service alone"},
		},
	},
	{
		Name: "remove_member", Topic: People, About: "Remove a member",
		titleTemplate: "Remove member {member_id}", template: "Removes member {member_id}.",
		Fields:       []Field{memberID},
		Subject:      Subject{Noun: "member", Table: tables.MembersInfo},
		saysIfExists: true,
	},
	{
		Name: "set_member_data", Topic: People, About: "Replace what is kept about a member",
		titleTemplate: "Set the data of member {member_id}",
		template:      "Sets the data of member {member_id} to {member_data}.",
		Fields: []Field{
			memberID,
			{Name: "member_data", Flag: "data", Kind: Data, Required: true, Example: "organisation=Dave", About: "public data about the member"},
		},
	},
	{
		Name: "set_user", Topic: People, About: "Add a user, or replace a user's data",
		titleTemplate: "Add user {cert}",
		template:      "Makes the holder of {cert} a user[ with the data {user_data}].",
		Fields: []Field{
			{Name: "cert", Kind: Certificate, Required: true, Example: "carol_cert.pem", About: "the user's certificate"},
			{Name: "user_data", Flag: "data", Kind: Data, Example: "role=teller", About: "public data about the user, which the application can read"},
		},
	},
	{
		Name: "renew_user", Topic: People,
		About:         "Replace a user's certificate, and keep the account",
		titleTemplate: "Renew user {user_id}",
		template:      "Gives the account and the data of user {user_id} to the holder of {cert}. The certificate before stops working[ when the new one is first used, or at {until}].",
		Fields: []Field{
			userID,
			{Name: "cert", Kind: Certificate, Required: true, Example: "carol_cert.pem", About: "the user's new certificate"},
			{Name: "until", Kind: Time, Example: "2027-01-31", About: "the old certificate lasts until the new one is used, or until this day, time or period from now, as 30d; if left out, it ends at once"},
		},
		Subject:      Subject{Noun: "user"},
		saysIfExists: true,
	},
	{
		Name: "remove_user", Topic: People, About: "Remove a user",
		titleTemplate: "Remove user {user_id}", template: "Removes user {user_id}.",
		Fields:       []Field{userID},
		Subject:      Subject{Noun: "user", Table: tables.UsersCerts},
		saysIfExists: true,
	},
	{
		Name: "set_user_data", Topic: People,
		About:         "Replace what is kept about a user",
		titleTemplate: "Set the data of user {user_id}",
		template:      "Sets the data of user {user_id} to {user_data}.",
		Fields: []Field{
			userID,
			{Name: "user_data", Flag: "data", Kind: Data, Default: "no data", Example: "role=teller", About: "public data about the user, which the application can read"},
		},
		Subject:      Subject{Noun: "user", Table: tables.UsersCerts, Changes: tables.UsersInfo},
		saysIfExists: true,
	},
	{
		Name: "set_role_definition", Topic: People,
		About:         "Define a role of an application's users",
		titleTemplate: "Define role {role}", template: "Defines role {role} as {actions}.",
		Fields: []Field{
			{Name: "role", Kind: Text, Required: true, Example: "teller", About: "the role's name"},
			{Name: "actions", Flag: "action", Kind: List, Required: true, Example: "/transfer", About: "what the role may do"},
		},
	},

	{
		Name: "set_js_app", Topic: Apps,
		About:         "Deploy an application, in place of the present one",
		titleTemplate: "Deploy an application", describe: describeSetApp,
		Fields: []Field{
			{Name: "bundle", Flag: "app", Kind: Application, Required: true, Example: "js-apps/banking", About: "the application's folder"},
			{Name: "disable_bytecode_cache", Kind: Switch, Default: "false", Example: "true", About: "compile the application at each start of a node"},
		},
	},
	{
		Name: "remove_js_app", Topic: Apps, About: "Remove the application; its tables stay",
		titleTemplate: "Remove the application",
		template:      "Removes the application: none of its endpoints answers any more.",
	},
	{
		Name: "set_builtin_app", Topic: Apps,
		About:         "Run an application that is built into the nodes, or replace its settings",
		titleTemplate: "Run the built-in application {name}", describe: describeSetBuiltin,
		Fields: []Field{
			{Name: "name", Kind: Name, Required: true, Example: "ledger", About: "the application: transparency or ledger"},
			{Name: "settings", Kind: Data, Default: "none", Example: "issuer=https://issuer.example", About: "all of its settings, which are public"},
		},
	},
	{
		Name: "remove_builtin_app", Topic: Apps,
		About:         "Switch the built-in application off; its tables stay",
		titleTemplate: "Switch the built-in application off",
		template:      "Switches the built-in application off: none of its endpoints answers any more.",
	},
	{
		Name: "set_scitt_configuration", Topic: Apps,
		About:         "The same as set_builtin_app for transparency, as pyscitt proposes it",
		titleTemplate: "Run the built-in application transparency", describe: describeSetSCITT,
		Fields: []Field{
			{Name: "configuration", Kind: Data, Required: true, Example: `'{"policy":{"policyScript":"…"}}'`, About: "all settings of the transparency service"},
		},
	},
	{
		Name: "refresh_js_app_bytecode_cache", Topic: Apps, About: "Compile the application anew",
		titleTemplate: "Compile the application anew",
		template:      "Compiles the application anew; nothing else changes.",
	},
	{
		Name: "set_js_runtime_options", Topic: Apps,
		About:         "Limit what the application's scripts may use",
		titleTemplate: "Set the limits of scripts",
		template:      "Sets the limits of the application's scripts to {}.",
		Fields: []Field{
			{Name: "max_heap_bytes", Kind: Number, Required: true, Example: "104857600", About: "memory for one request"},
			{Name: "max_stack_bytes", Kind: Number, Required: true, Example: "1048576", About: "memory for calls within calls"},
			{Name: "max_execution_time_ms", Kind: Number, Required: true, Example: "1000", About: "time for one request, in milliseconds"},
			{Name: "log_exception_details", Kind: Switch, Default: "false", Example: "true", About: "write exceptions to the nodes' logs"},
			{Name: "return_exception_details", Kind: Switch, Default: "false", Example: "true", About: "answer clients with exceptions"},
			{Name: "max_cached_interpreters", Kind: Number, Default: "10", Example: "10", About: "interpreters that a node keeps ready"},
		},
	},

	{
		Name: "set_model", Topic: Models,
		About:         "Vote a version of a model in, or change its terms",
		titleTemplate: "Set model {name}", describe: describeSetModel, checkArgs: checkModel,
		Fields: []Field{
			modelName,
			{Name: "digest", Kind: Hex, Digits: idDigits, Required: true, Example: "37e7…", About: "the SHA-256 of the ONNX file"},
			{Name: "size", Kind: Number, Min: 1, Max: maxModelSize, Required: true, Example: "2186105", About: "the bytes of that file"},
			{Name: "licence", Kind: Text, Required: true, Example: "Apache-2.0", About: "the terms under which the consortium uses the model"},
			{Name: "users", Flag: "user", Kind: HexList, Digits: idDigits, Of: "user", Default: "none", Example: "carol_cert.pem", About: "a user who may call it: an id or a certificate"},
			{Name: "all_users", Kind: Switch, Default: "false", Example: "true", About: "every user may call it"},
			{Name: "members", Flag: "member", Kind: HexList, Digits: idDigits, Of: "member", Default: "none", Example: "alice_cert.pem", About: "a member who may call it: an id or a certificate"},
			{Name: "all_members", Kind: Switch, Default: "false", Example: "true", About: "every active member may call it"},
			{Name: "token_issuer", Kind: Text, Default: "none", Example: "https://issuer.example", About: "bearers of this issuer's tokens may call it; see set_jwt_issuer"},
			{Name: "token_audience", Kind: Text, Example: "loans", About: "the audience that these tokens must name"},
			{Name: "app", Kind: Switch, Default: "false", Example: "true", About: "the service's application may call it"},
			{Name: "anyone", Kind: Switch, Default: "false", Example: "true", About: "anybody may call it, without credentials"},
			{Name: "executor", Kind: Choice, Choices: []string{"concordat-onnx/2", "concordat-onnx/1"}, Default: "concordat-onnx/2", Example: "concordat-onnx/2", About: "the arithmetic by which it is run"},
			{Name: "record", Kind: Choice, Choices: []string{"digests", "tensors"}, Default: "digests", Example: "tensors", About: "what the ledger keeps of each call"},
			{Name: "auditors", Flag: "auditor", Kind: HexList, Digits: idDigits, Of: "user", Default: "none", Example: "erin_cert.pem", About: "a user or member who may read what was kept: an id or a certificate"},
			{Name: "owner", Kind: ID, Of: "user", Default: "only members", Example: "carol_cert.pem", About: "a user who may upload the file"},
			{Name: "standby", Kind: Switch, Default: "false", Example: "true", About: "answer only calls that name this version"},
		},
	},
	{
		Name: "remove_model", Topic: Models, About: "Remove a model, or one of its versions",
		titleTemplate: "Remove model {name}", describe: describeRemoveModel,
		Fields: []Field{
			modelName,
			{Name: "digest", Kind: Hex, Digits: idDigits, Default: "all versions", Example: "37e7…", About: "the version to remove"},
		},
		Subject:      Subject{Noun: "model"},
		saysIfExists: true,
	},

	{
		Name: Opening, Topic: Service, About: "Open the service to users",
		titleTemplate: "Open the service",
		template:      "Opens {next_service_identity} to users.",
		Fields: []Field{
			{Name: "next_service_identity", Flag: "identity", Kind: Identity, Required: true, Default: "the one in --service-cert", Example: "service_cert.pem", About: "certificate of the service to open"},
			{Name: "previous_service_identity", Flag: "previous-identity", Kind: Certificate, Example: "old_service_cert.pem", About: "certificate of the service that is recovered; needed in a recovery"},
		},
	},
	{
		Name: "assert_service_identity", Topic: Service,
		About:         "Make the proposal void on any other service",
		titleTemplate: "Only on one service",
		template:      "Does nothing itself. The proposal is invalid on any but {service_identity}.",
		Fields: []Field{
			{Name: "service_identity", Flag: "identity", Kind: Identity, Required: true, Default: "the one in --service-cert", Example: "service_cert.pem", About: "certificate of the service"},
		},
	},
	{
		Name: "set_constitution", Topic: Service,
		About: "Replace the rules of the service", Drops: true,
		titleTemplate: "Replace the constitution", template: "Replaces the constitution.",
		Fields: []Field{
			{Name: "constitution", Flag: "file", Kind: Script, Required: true, Example: "constitution.js", About: "the new constitution, which gets Concordat's actions if it was written for CCF; several files are joined in their order, and a folder stands for CCF's four"},
		},
	},
	{
		Name: "set_service_configuration", Topic: Service, About: "Change settings of the service",
		titleTemplate: "Change settings of the service", describe: describeSetConfiguration,
		Fields: []Field{
			{Name: "reconfiguration_type", Kind: Text, Example: "OneTransaction", About: "for services of CCF; no effect here"},
			{Name: "recovery_threshold", Flag: "threshold", Kind: Number, Min: 1, Max: maxThreshold, Example: "2", About: "how many recovery shares open the ledger"},
			{Name: "recent_cose_proposals_window_size", Flag: "proposals-window", Kind: Number, Min: 1, Max: 10000, Example: "100", About: "how many recent proposals a new one is compared with"},
			{Name: "unattended_recovery", Kind: Switch, Default: "false", Example: "true", About: "nodes reopen the service after a disaster, without members"},
			{Name: "verifiable_shares", Kind: Switch, Default: "false", Example: "true", About: "deal recovery shares that their members can check"},
		},
	},
	{
		Name: "trigger_ledger_chunk", Topic: Service, About: "End the present file of the ledger",
		titleTemplate: "End the ledger chunk", template: "Ends the ledger chunk.",
	},
	{
		Name: "trigger_snapshot", Topic: Service, About: "Make a snapshot",
		titleTemplate: "Make a snapshot", template: "Makes a snapshot at the next signature.",
	},

	{
		Name: "set_recovery_threshold", Topic: Secrets,
		About:         "Say how many recovery shares open the ledger",
		titleTemplate: "Recover with {recovery_threshold} shares",
		template:      "Makes {recovery_threshold} recovery shares enough to recover the service, and issues new ones.",
		Fields: []Field{
			{Name: "recovery_threshold", Flag: "threshold", Kind: Number, Required: true, Min: 1, Max: maxThreshold, Example: "2", About: "how many shares it takes"},
		},
	},
	{
		Name: "trigger_recovery_shares_refresh", Topic: Secrets, About: "Deal new recovery shares",
		titleTemplate: "Deal new recovery shares",
		template:      "Issues new recovery shares; the old ones open nothing written from then on.",
	},
	{
		Name: "trigger_ledger_rekey", Topic: Secrets, About: "Make a new ledger secret",
		titleTemplate: "Make a new ledger secret",
		template:      "Encrypts what is written from then on under a new ledger secret.",
	},

	{
		Name: "transition_node_to_trusted", Topic: Nodes,
		About:         "Let a node take part that asked to join",
		titleTemplate: "Trust node {node_id}",
		template:      "Lets node {node_id} take part: it gets the ledger secret, and votes.",
		Fields:        []Field{nodeID, validFrom, validityDays},
		Subject:       Subject{Noun: "node", Table: tables.NodesInfo},
	},
	{
		Name: "remove_node", Topic: Nodes, About: "Take a node or a vacant seat out of the service",
		titleTemplate: "Remove node {node_id}",
		template:      "Takes node {node_id} out of the service.",
		Fields:        []Field{nodeID},
		Subject:       Subject{Noun: "node", Table: tables.NodesInfo},
		saysIfExists:  true,
	},
	{
		Name: "set_node_data", Topic: Nodes, About: "Replace what is kept about a node",
		titleTemplate: "Set the data of node {node_id}",
		template:      "Sets the data of node {node_id} to {node_data}.",
		Fields: []Field{
			nodeID,
			{Name: "node_data", Flag: "data", Kind: Data, Default: "no data", Example: "rack=7", About: "public data about the node"},
		},
	},
	{
		Name: "move_node", Topic: Nodes, About: "Let a node take its seat to another address",
		checkArgs:     checkMove,
		titleTemplate: "Move the node of {operator} to {address}",
		template:      "Lets the node of {operator} move from {from} to {address}, and to {peer_address} for other nodes. It keeps its seat until it starts there, with the same code and settings.",
		Fields: []Field{
			movingOperator,
			{Name: "from", Kind: Text, Required: true, Example: "old.example.com:8000", About: "where clients reach the node now"},
			{Name: "address", Kind: Text, Required: true, Example: "new.example.com:8000", About: "where clients are to reach it"},
			{Name: "peer_address", Kind: Text, Required: true, Example: "new.example.com:9000", About: "where other nodes are to reach it"},
		},
	},
	{
		Name: "cancel_node_move", Topic: Nodes, About: "Keep a node that was to move at its address",
		titleTemplate: "Cancel the move of the node of {operator}",
		template:      "Keeps the node of {operator} at its address, unless it has moved already.",
		Fields:        []Field{movingOperator},
	},
	{
		Name: "set_node_replacement", Topic: Nodes,
		About: "Enable automatic node replacement", Drops: true,
		titleTemplate: "Replace dead nodes without a vote",
		template:      "Lets new nodes replace dead ones without a vote, if they have the same operator, host and code: up to {uses} times, after {silent_seconds} seconds of silence, and {settle_seconds} seconds apart. Their certificates last {certificate_days} days. Operators: {operators}. Machines: {machines}.",
		Fields: []Field{
			{Name: "silent_seconds", Kind: Number, Min: 1, Max: daySeconds, Default: "60", Example: "60", About: "how long nobody must have heard of the dead node"},
			{Name: "uses", Kind: Number, Min: 1, Max: 1000, Default: "50", Example: "20", About: "how many replacements until members vote again"},
			{Name: "settle_seconds", Kind: Number, Min: 1, Max: daySeconds, Default: "60", Example: "60", About: "how long a new node must have lived before the next replacement"},
			{Name: "operators", Flag: "operator", Kind: HexList, Digits: idDigits, Of: "operator", Default: "any, for virtual nodes only", Example: "operator_cert.pem", About: "whose nodes this is for: an id or a certificate"},
			{Name: "machines", Flag: "machine", Kind: HexList, Default: "any", Example: "0a1b…", About: "identity of a processor on which a new node may run"},
			{Name: "certificate_days", Kind: Number, Min: 1, Max: 3650, Default: "90", Example: "90", About: "how many days a new node's certificate is valid"},
		},
	},
	{
		Name: "remove_node_replacement", Topic: Nodes,
		About: "Vote on each new node again", Drops: true,
		titleTemplate: "No replacement without a vote",
		template:      "Disables automatic node replacement.",
	},
	{
		Name: "set_code_upgrade", Topic: Nodes,
		About:         "Move all seats to listed code, and drop the other code after a trial",
		titleTemplate: "Move all seats to new code",
		describe:      describeCodeUpgrade, checkArgs: checkCodeUpgrade,
		Fields: []Field{
			{Name: "platform", Kind: Choice, Required: true, Choices: []string{"virtual", "sgx", "tdx", "azure-snp", "snp"}, Example: "snp", About: "where the nodes run"},
			{Name: "measurement", Kind: Hex, Default: "unchanged", Example: "5fee…", About: "of the new code, on snp, sgx or tdx"},
			{Name: "host_data", Kind: Hex, Default: "unchanged", Example: "9f86…", About: "of the new code, on virtual, snp or azure-snp"},
			{Name: "trial_days", Kind: Number, Max: 365, Default: "7", Example: "14", About: "how long the old code stays listed after the last seat has moved"},
		},
	},
	{
		Name: "remove_code_upgrade", Topic: Nodes, About: "End an upgrade, and drop no code",
		titleTemplate: "End the upgrade",
		template:      "Ends the upgrade: the service drops no code by itself.",
	},

	{
		Name: "set_root_recording", Topic: Service,
		About:         "Let members record on the ledger how far they verified it",
		titleTemplate: "Record members' roots",
		template:      "Lets members record on the ledger the roots that they verified, at least {every} transactions apart.",
		Fields: []Field{
			{Name: "every", Kind: Number, Min: 10, Max: 1_000_000_000, Default: "1000", Example: "1000", About: "how many transactions are at least between two roots of a member"},
		},
	},
	{
		Name: "remove_root_recording", Topic: Service, About: "Record no more roots of members",
		titleTemplate: "No roots of members",
		template:      "Lets members record no more roots on the ledger.",
	},

	{
		Name: "set_recovery_approval", Topic: Secrets,
		About:         "Let the members' followers open a recovered service",
		titleTemplate: "Recover by the followers' approval",
		template:      "Lets the followers of more than half of the members open a recovered service, without a vote or shares.",
	},
	{
		Name: "remove_recovery_approval", Topic: Secrets, About: "Vote on each recovery again",
		titleTemplate: "No recovery by the followers' approval",
		template:      "Lets the members' followers open no more recovered services.",
	},
	setDisclosure, removeDisclosure, setErasure, acceptKeyringLoss, setPostQuantum,
	setHybridRecoveryKey,
	setClosedService, removeClosedService, setReader, removeReader,
	{
		Name: "set_follower_keys", Topic: Secrets,
		About:         "Let followers have keys of their own, so that voting keys can stay offline",
		titleTemplate: "Give followers keys of their own",
		template:      "Lets each member name a key with which its follower checks in and approves recoveries, and which cannot vote. Followers before version 0.5.0 cannot follow a recovery that such a key approved.",
	},
	{
		Name: "remove_follower_keys", Topic: Secrets, About: "Accept no more keys of followers",
		titleTemplate: "No keys of followers",
		template:      "Accepts no more keys of followers: a follower then needs its member's voting key to check in and to approve a recovery.",
	},

	{
		Name: "set_certificate_authority", Topic: Certificates,
		About:         "Make or replace the certificate authority, which outlasts recoveries",
		titleTemplate: "Make a new certificate authority",
		template:      "Makes a new certificate authority[ for {validity_days} days], in place of any present one: clients that trust it need nothing new after a recovery.[ The present one lasts beside it until {until}.]",
		Fields: []Field{
			{Name: "validity_days", Flag: "days", Kind: Number, Min: 1, Max: 36500, Default: "3650", Example: "3650", About: "how many days the authority's certificate is valid"},
			{Name: "until", Kind: Time, Example: "2027-01-31", About: "clients of the present authority can connect until this day, time or period from now, as 30d; if left out, they are cut off at once"},
		},
	},
	{
		Name: "remove_certificate_authority", Topic: Certificates,
		About:         "End the certificate authority",
		titleTemplate: "No certificate authority",
		template:      "Ends the certificate authority: clients need the certificate of the service, and a new one after each recovery.",
	},
	{
		Name: "set_node_certificate_validity", Topic: Certificates,
		About:         "Renew the certificate of one node",
		titleTemplate: "Renew the certificate of node {node_id}",
		template:      "Gives node {node_id} a new certificate" + validityTemplate + ".",
		Fields:        []Field{nodeID, validFrom, validityDays},
	},
	{
		Name: "set_all_nodes_certificate_validity", Topic: Certificates,
		About:         "Renew the certificates of all nodes",
		titleTemplate: "Renew the certificates of all nodes",
		template:      "Gives every trusted node a new certificate" + validityTemplate + ".",
		Fields:        []Field{validFrom, validityDays},
	},
	{
		Name: "set_service_certificate_validity", Topic: Certificates,
		About:         "Renew the certificate of the service",
		titleTemplate: "Renew the certificate of the service",
		template: "Gives the service a new certificate for the same key" + validityTemplate +
			".",
		Fields: []Field{validFrom, validityDays},
	},
	{
		Name: "set_certificate_renewal", Topic: Certificates, About: "Let the service renew certificates without a vote",
		titleTemplate: "Renew certificates without a vote", checkArgs: checkRenewal,
		template: "Lets the service renew expiring certificates without a vote, with the same key and names, {days_left} days before they end. A node's then lasts {node_days} days, and the service's {service_days}.",
		Fields: []Field{
			{Name: "days_left", Kind: Number, Min: 1, Max: 1825, Default: "30", Example: "30", About: "how many days before its expiry a certificate is renewed"},
			{Name: "node_days", Kind: Number, Min: 2, Max: 3650, Default: "90", Example: "90", About: "how many days a node's new certificate is valid"},
			{Name: "service_days", Kind: Number, Min: 2, Max: 3650, Default: "365", Example: "365", About: "how many days the service's new certificate is valid"},
		},
	},
	{
		Name: "remove_certificate_renewal", Topic: Certificates, About: "Vote on each new certificate again",
		titleTemplate: "No renewal without a vote",
		template:      "Lets the service renew no more certificates without a vote.",
	},

	{
		Name: "set_jwt_issuer", Topic: Tokens, About: "Accept tokens of an issuer",
		titleTemplate: "Accept tokens of {issuer}", template: "Accepts tokens of {issuer}.",
		checkArgs: checkIssuer,
		Fields: []Field{
			issuer,
			{Name: "auto_refresh", Kind: Switch, Default: "false", Example: "true", About: "the service fetches the issuer's keys itself"},
			{Name: "ca_cert_bundle_name", Flag: "ca", Kind: Text, Example: "issuers", About: "name of the certificates that vouch for the issuer's web server; see set_ca_cert_bundle"},
			{Name: "jwks", Flag: "keys", Kind: KeySet, Example: "jwks.json", About: "the issuer's keys, a JSON Web Key Set"},
		},
	},
	{
		Name: "set_jwt_public_signing_keys", Topic: Tokens, About: "Replace the keys of an issuer",
		titleTemplate: "Set the keys of {issuer}",
		template:      "Sets the keys with which {issuer} signs tokens.",
		Fields: []Field{
			issuer,
			{Name: "jwks", Flag: "keys", Kind: KeySet, Required: true, Example: "jwks.json", About: "the issuer's keys, a JSON Web Key Set"},
		},
	},
	{
		Name: "remove_jwt_issuer", Topic: Tokens, About: "Accept no more tokens of an issuer",
		titleTemplate: "Accept no tokens of {issuer}",
		template:      "Accepts no tokens of {issuer} any more.",
		Fields:        []Field{issuer},
		Subject:       Subject{Noun: "token issuer", Table: tables.JWTIssuersTable},
	},
	{
		Name: "set_ca_cert_bundle", Topic: Tokens,
		About:         "Trust certificates of issuers' web servers",
		titleTemplate: "Trust the certificates {name}",
		template:      "Trusts {cert_bundle} under the name {name}.",
		Fields: []Field{
			bundle,
			{Name: "cert_bundle", Flag: "cert", Kind: Certificate, Required: true, Example: "ca_cert.pem", About: "the certificates"},
		},
	},
	{
		Name: "remove_ca_cert_bundle", Topic: Tokens,
		About:         "Trust certificates of issuers' web servers no longer",
		titleTemplate: "Forget the certificates {name}",
		template:      "Forgets the certificates under the name {name}.",
		Fields:        []Field{bundle},
		Subject:       Subject{Noun: "bundle of certificates", Table: tables.CACertBundlesTable},
	},

	{
		Name: "add_snp_measurement", Topic: Code, About: "List code for AMD SEV-SNP", Drops: true,
		titleTemplate: "Admit code on AMD SEV-SNP",
		template:      "Lets nodes join that show this snp measurement: {}.",
		Fields: []Field{
			{Name: "measurement", Kind: Hex, Required: true, Example: "4c2f…", About: "the measurement as concordat attest check prints it"},
		},
	},
	{
		Name: "remove_snp_measurement", Topic: Code,
		About:         "Take code for AMD SEV-SNP off the list",
		titleTemplate: "Admit code on AMD SEV-SNP no longer",
		template:      "Lets no more nodes join that show this snp measurement: {}.",
		Fields: []Field{
			{Name: "measurement", Kind: Text, Required: true, Example: "4c2f…", About: "the measurement as it is listed"},
		},
		Subject: Subject{Noun: "measurement", Table: tables.NodesSNPMeasurements},
	},
	{
		Name: "add_snp_host_data", Topic: Code,
		About: "List a policy for AMD SEV-SNP: what hosts may start", Drops: true,
		titleTemplate: "Admit a policy on AMD SEV-SNP", checkArgs: checkPolicy,
		template: "Lets nodes join that show this snp host data: {}.",
		Fields: []Field{
			{Name: "host_data", Kind: Hex, Required: true, Example: "73973b…", About: "the digest of the policy"},
			{Name: "security_policy", Flag: "policy", Kind: Script, Required: true, Default: "unknown", Example: "policy.rego", About: "the policy's text"},
		},
	},
	{
		Name: "remove_snp_host_data", Topic: Code,
		About:         "Take a policy for AMD SEV-SNP off the list",
		titleTemplate: "Admit a policy on AMD SEV-SNP no longer",
		template:      "Lets no more nodes join that show this snp host data: {}.",
		Fields: []Field{
			{Name: "host_data", Kind: Text, Required: true, Example: "73973b…", About: "the digest as it is listed"},
		},
		Subject: Subject{Noun: "host data", Table: tables.NodesSNPHostData},
	},
	{
		Name: "add_snp_uvm_endorsement", Topic: Code,
		About: "List a builder of the machines of Azure's containers", Drops: true,
		titleTemplate: "Admit machines of {feed}",
		template:      "Lets nodes join that show this snp uvm endorsement: {}.",
		Fields: []Field{
			{Name: "did", Kind: Text, Required: true, Example: "did:x509:…", About: "who signs"},
			{Name: "feed", Kind: Text, Required: true, Example: "ContainerPlat-AMD-UVM", About: "what is signed"},
			{Name: "svn", Kind: Text, Required: true, Example: "101", About: "the lowest version"},
		},
	},
	{
		Name: "remove_snp_uvm_endorsement", Topic: Code,
		About:         "Take a builder of such machines off the list",
		titleTemplate: "Admit machines of {feed} no longer",
		template:      "Lets no more nodes join that show this snp uvm endorsement: {}.",
		Fields: []Field{
			{Name: "did", Kind: Text, Required: true, Example: "did:x509:…", About: "who signs"},
			{Name: "feed", Kind: Text, Required: true, Example: "ContainerPlat-AMD-UVM", About: "what is signed"},
		},
		Subject: Subject{Noun: "endorser", Table: tables.NodesSNPUVM},
	},
	{
		Name: "set_snp_minimum_tcb_version_hex", Topic: Code,
		About: "Ask for firmware on AMD SEV-SNP, by its version", Drops: true,
		titleTemplate: "Ask for firmware on AMD SEV-SNP",
		template:      "Asks nodes on AMD SEV-SNP for at least this firmware: {}.",
		Fields: []Field{
			cpuid,
			{Name: "tcb_version", Kind: Hex, Digits: 16, Required: true, Example: "d315000000000004", About: "the lowest version"},
		},
	},
	{
		Name: "set_snp_minimum_tcb_version", Topic: Code,
		About: "Ask for firmware on AMD SEV-SNP, part by part", Drops: true,
		titleTemplate: "Ask for firmware on AMD SEV-SNP",
		template:      "Asks nodes on AMD SEV-SNP for at least this firmware: {}.",
		Fields: []Field{
			cpuid,
			{Name: "tcb_version", Kind: Numbers, Choices: []string{"boot_loader", "tee", "snp", "microcode"}, Required: true, Example: "boot_loader=4,tee=0,snp=22,microcode=213", About: "the lowest version of each part"},
		},
	},
	{
		Name: "remove_snp_minimum_tcb_version", Topic: Code,
		About:         "Let no more nodes join on a kind of AMD's processors",
		titleTemplate: "Admit processors {cpuid} no longer",
		template:      "Lets no more nodes join on AMD SEV-SNP processors of kind {cpuid}.",
		Fields:        []Field{cpuid},
	},
	{
		Name: "add_node_code", Topic: Code, About: "List code for Intel SGX and TDX", Drops: true,
		titleTemplate: "Admit code on Intel's platforms",
		template:      "Lets nodes join that show this node code: {}.",
		Fields: []Field{
			{Name: "code_id", Flag: "code", Kind: Hex, Required: true, Example: "4c2f…", About: "the code as concordat attest check prints it"},
		},
	},
	{
		Name: "remove_node_code", Topic: Code,
		About:         "Take code for Intel SGX and TDX off the list",
		titleTemplate: "Admit code on Intel's platforms no longer",
		template:      "Lets no more nodes join that show this node code: {}.",
		Fields: []Field{
			{Name: "code_id", Flag: "code", Kind: Text, Required: true, Example: "4c2f…", About: "the code as it is listed"},
		},
		Subject: Subject{Noun: "code", Table: tables.NodesCodeIDs},
	},
	{
		Name: "set_intel_tcb_status", Topic: Code,
		About: "Accept platforms of Intel that have flaws", Drops: true,
		titleTemplate: "Accept {status} of Intel",
		template:      "Lets nodes join on Intel's platforms of status {status}, if no other flaws than these are known of them: {advisories}.",
		Fields: []Field{
			status,
			{Name: "advisories", Flag: "advisory", Kind: List, Required: true, Example: "INTEL-SA-00615", About: "a flaw that the platform may have"},
		},
	},
	{
		Name: "remove_intel_tcb_status", Topic: Code,
		About:         "Accept platforms of Intel with a flaw no longer",
		titleTemplate: "Accept {status} of Intel no longer",
		template:      "Lets no more nodes join on Intel's platforms of status {status}.",
		Fields:        []Field{status},
		Subject:       Subject{Noun: "accepted status", Table: tables.NodesIntelTCB},
	},
	{
		Name: "add_virtual_measurement", Topic: Code,
		About: "List code for nodes without protection", Drops: true,
		titleTemplate: "Admit code on the virtual platform",
		template:      "Lets nodes join that show this virtual measurement: {}.",
		Fields: []Field{
			{Name: "measurement", Kind: Text, Required: true, Example: "4c2f…", About: "the measurement that the node shows"},
		},
	},
	{
		Name: "remove_virtual_measurement", Topic: Code,
		About:         "Take code for nodes without protection off the list",
		titleTemplate: "Admit code on the virtual platform no longer",
		template:      "Lets no more nodes join that show this virtual measurement: {}.",
		Fields: []Field{
			{Name: "measurement", Kind: Text, Required: true, Example: "4c2f…", About: "the measurement as it is listed"},
		},
		Subject: Subject{Noun: "measurement", Table: tables.NodesVirtualMeasurements},
	},
	{
		Name: "add_virtual_host_data", Topic: Code,
		About: "List host data for nodes without protection", Drops: true,
		titleTemplate: "Admit host data on the virtual platform",
		template:      "Lets nodes join that show this virtual host data: {}.",
		Fields: []Field{
			{Name: "host_data", Kind: Text, Required: true, Example: "73973b…", About: "the host data that the node shows"},
		},
	},
	{
		Name: "remove_virtual_host_data", Topic: Code,
		About:         "Take host data for nodes without protection off the list",
		titleTemplate: "Admit host data on the virtual platform no longer",
		template:      "Lets no more nodes join that show this virtual host data: {}.",
		Fields: []Field{
			{Name: "host_data", Kind: Text, Required: true, Example: "73973b…", About: "the host data as it is listed"},
		},
		Subject: Subject{Noun: "host data", Table: tables.NodesVirtualHostData},
	},
}
