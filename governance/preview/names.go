package preview

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"concordat/governance/action"
	"concordat/governance/tables"
)

// KeysReplaced is the code of the warning that a member's name would pass to other keys.
const KeysReplaced = "KeysReplaced"

// namedIdentity is a member or a user.
type namedIdentity struct{ kind, id, name string }

// warnOfLookalikeNames warns of a new member or user whose name looks like that of another one,
// even of one whom the same proposal removes. The very name of such a member is a change of keys.
func (c *stateComparison) warnOfLookalikeNames() {
	if len(c.writtenKeys(tables.MembersCerts))+len(c.writtenKeys(tables.UsersCerts)) == 0 {
		return
	}
	var added []namedIdentity
	first := map[string]namedIdentity{} // by skeleton
	for _, of := range [][2]string{{"member", tables.MembersCerts}, {"user", tables.UsersCerts}} {
		for _, id := range c.allKeys(of[1]) {
			p := namedIdentity{of[0], id, c.lookupName(of[1], id)}
			if _, existed := c.rowBefore(of[1], id); !existed {
				added = append(added, p)
			} else if _, taken := first[confusableSkeleton(p.name)]; !taken {
				first[confusableSkeleton(p.name)] = p
			}
		}
	}
	for _, p := range added {
		switch other, taken := first[confusableSkeleton(p.name)]; {
		case !taken:
			first[confusableSkeleton(p.name)] = p
		case p.kind == "user" && c.accountOf(other.id) == c.accountOf(p.id): // a renewal
		case c.replacesMember(p, other):
			c.warnOfNewKeys(p, other)
			first[confusableSkeleton(p.name)] = p // only one can take the place
		case other.id != p.id && p.name != "":
			c.warn(NameTaken,
				"The name of %s %s looks like that of %s %s, who has another certificate. Nothing proves a name: compare the ids.",
				p.kind, action.NameWithID(p.name, p.id), other.kind,
				action.NameWithID(other.name, other.id))
		}
	}
}

// replacesMember reports whether a new member has the very name of one who leaves.
func (c *stateComparison) replacesMember(added, other namedIdentity) bool {
	_, stays := c.rowAfter(tables.MembersCerts, other.id)
	return added.kind == "member" && other.kind == "member" && !stays &&
		added.name == other.name && added.name != ""
}

// warnOfNewKeys says nothing of a rotation, which has the warning KeysAttested.
func (c *stateComparison) warnOfNewKeys(added, other namedIdentity) {
	if tables.ReadFormer(c.tx).AfterRotations(other.id) != added.id {
		c.warn(KeysReplaced,
			"Whoever has the new keys would act as %s, and member %s would be removed. Nothing proves a name: have %[1]s confirm the new card over a second channel.",
			action.FormatName(added.name), action.NameWithID("", other.id))
	}
}

// accountOf returns the account that a certificate has after the proposal.
func (c *stateComparison) accountOf(id string) string {
	if account, ok := c.rowAfter(tables.UsersAccounts, id); ok {
		return string(account)
	}
	return id
}

// confusableSkeleton returns the same text for names that are easily confused: it drops case,
// blanks, accents and invisible characters, and replaces look-alike letters and digits.
func confusableSkeleton(name string) string {
	visible := strings.Map(func(r rune) rune {
		if r == brailleBlank || unicode.In(r, unicode.C, unicode.M, unicode.Z,
			unicode.Other_Default_Ignorable_Code_Point) {
			return -1
		}
		return r
	}, norm.NFKD.String(name))
	return similarLatin.Replace(strings.ToLower(foreignLetters.Replace(visible)))
}

const brailleBlank = '\u2800'

var (
	// foreignLetters has the Cyrillic and Greek letters that look like Latin ones, and dashes.
	foreignLetters = newRuneReplacer("АВЕКМНОРСТУХЅІЈаеорсухѕіјһԁԛԝӏΑΒΕΖΗΙΚΜΝΟΡΤΥΧαικνορυıɡ‐‑‒–—−",
		"ABEKMHOPCTYXSIJaeopcyxsijhdqwlABEZHIKMNOPTYXaikvopuig------")
	similarLatin = strings.NewReplacer("0", "o", "1", "l", "i", "l", "|", "l", "rn", "m")
)

// newRuneReplacer replaces each character of from by the byte at its position in to.
func newRuneReplacer(from, to string) *strings.Replacer {
	var pairs []string
	for i, r := range []rune(from) {
		pairs = append(pairs, string(r), to[i:i+1])
	}
	return strings.NewReplacer(pairs...)
}
