package history

import (
	"concordat/governance/tables"
	"concordat/ledger/base/jsondoc"
)

// builtinAppChanges says what a change of the row of tables.BuiltinAppTable did.
func builtinAppChanges(r *rowChange) (list []string) {
	say := func(name, what string) {
		list = append(list, "the built-in application "+truncateKey(name)+" was "+what)
	}
	old, now := builtinAppName(r.before), builtinAppName(r.after)
	if r.before != nil && r.after != nil && old == now {
		say(now, "given other settings")
		return list
	}
	if r.before != nil {
		say(old, "switched off")
	}
	if r.after != nil {
		say(now, "switched on")
	}
	return list
}

func builtinAppName(row []byte) string {
	doc, _ := jsondoc.Parse(row) // the event's details show a row of another form
	name, _ := doc.Get("name").Str()
	return name
}

func (x *entryCheck) describeBuiltinApp(r *rowChange) {
	for _, text := range builtinAppChanges(r) {
		x.addEffect("%s", text)
	}
}

func (x *entryCheck) describeBuiltinDecision() (list []string) {
	for _, r := range x.changedRows(tables.BuiltinAppTable) {
		list = append(list, builtinAppChanges(&r)...)
	}
	return list
}
