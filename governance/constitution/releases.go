package constitution

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"
)

// releasedFiles has each text that a file had in a release, under the first release with it, the
// oldest first. Size and SHA-256 are those without the blank space around it.
var releasedFiles = []struct {
	release, name string
	size          int
	digest        string
}{
	{"0.1.0", "actions.js", 31740, "cb46f131f73295da302a54f7fff86e8928da0978606eb48f17145cfea7cf42d2"},
	{"0.1.0", "apply.js", 268, "ebd971c6eb35edd531de73ef724688ce4ffd454bf02fb485c2944e71e59b79eb"},
	{"0.1.0", "resolve.js", 538, "9ae9c8a309516680c6caff74a9e6904a8f5762e39b27021c56ebb86ff10db2ee"},
	{"0.1.0", "roles.js", 664, "6b73d0f666d881599a3b43c3b847b6ceb677b1ae4ccfb581e69c23518210d821"},
	{"0.1.0", "validate.js", 692, "dd5e6d49873edfb3bcb5004cfb086b6d3eae4471321020a3ee7d368f4b6a76f8"},
	{"0.1.0", "virtual.js", 1069, "c33895e84f1cafe29767a03d27c1a16b5a0a0553491538d0b2cd70eae410663c"},
	{"0.2.0", "actions.js", 35504, "4a499944b02ad06ce506dc05cdba0f42924b91be7a2d4ea208f5496b73438bc3"},
	{"0.2.0", "models.js", 4939, "8a0b79c98308f0c8d3a277e6c3bbfce765d01f376dd2ef31392776ef8cdcc8d3"},
	{"0.2.0", "renewal.js", 2472, "4eeab4e95d7f17d68d96a164534be53996d46b475952f7b1567f3e03ed7655c6"},
	{"0.2.0", "replacement.js", 3848, "614f49140e0161f13cbd96e187fab6faed7aa946daf0ee567f25c987a4699ee1"},
	{"0.2.0", "resolve.js", 710, "5bac4d4868901da87be63dd60950252e959e3f1e856ecd1ad45c51a1c5c6384f"},
	{"0.2.0", "roots.js", 1200, "d175d069df1dffb63843c8f132126307dffdacf09e024861c559afded7564d1f"},
	{"0.3.0", "actions.js", 39061, "7a870af78cadab1dbfa89aa006ff8a689234e43589badec8ce3b69a4edb9ea78"},
	{"0.3.0", "apply.js", 862, "0c54780cc04f9058d5aab314d6171d83b7e3d39df25ad97ccd2466ef09504bef"},
	{"0.3.0", "builtin.js", 2230, "629e9a7015d60acb27c87fb719d7923213e8388dac608139ea602568e8c645b4"},
	{"0.3.0", "models.js", 4959, "521e2034ad878aca1b5b49272a2a33ac9d388427cb55207ad84be209710eb1e0"},
	{"0.3.0", "recovery.js", 2830, "39a51efaf87753b2abeccdec5b05022fe5f464fdf4fb9dbaa1347fc9623ab7c2"},
	{"0.3.0", "resolve.js", 1335, "e9e818574c5b0d81b5cc231b68f8500c3441700b773840d343e22784bef9e562"},
	{"0.4.0", "accounts.js", 5990, "57a758ffecb9a6283023fc35a251fdd8165f0de0501760ab2fbc30c1f459230d"},
	{"0.4.0", "actions.js", 39717, "94c69ba64be6228eba3803885d309f630c8ced3d099af52c44bda2d579d22859"},
	{"0.4.0", "moves.js", 4852, "1abd060a0fbc2bfb75fd89aca2b57ed8c16326cc0e95fe14a4fc73dfb263c828"},
	{"0.4.0", "organisations.js", 12087, "0338134787340f2cbffe8c1c3f934fe0f16c09987e91e4a6c2d64b5af7825627"},
	{"0.4.0", "upgrade.js", 3280, "df4eda2223f87c74952c41b7b88ee05e9fc831c05684f013c457aa5de34c7a20"},
	{"0.5.0", "accounts.js", 7130, "37f2f038d880436fda3f986370314e3401ad421b45a9bf14b00433d6f0f402ec"},
	{"0.5.0", "authorities.js", 1876, "f277018b7b6748a50ac67832d4322d3af1955467068618243e27ee7daec08170"},
	{"0.5.0", "disclosures.js", 3193, "cd63a230003328bad9207b5aff78502db6b17ee52f51b2c7627210dc476980ea"},
	{"0.5.0", "erasure.js", 3036, "04c74100b3a8e14a1a9872bc32fa3cd7a1968398de2fc940401f1a41a8c62da1"},
	{"0.5.0", "followers.js", 982, "e8c4b2a5e115e22f0bc13dd5c1024fafad6012d4fd24bcb7596eaec5248c83a9"},
	{"0.5.0", "former.js", 13717, "b755163d0fc19b251ab1ae3334f027631b881788bb285345e3e1fe74e5b66ff5"},
	{"0.5.0", "organisations.js", 16505, "075bb6f9b2b0be82df4947e60d0485e600b738441f672d491026493cc93a188e"},
	{"0.5.0", "recovery.js", 3643, "d9ee41e51b145e95747aa95c358aa6fd75442e40961cc79ec4e711657b145f76"},
	{"0.5.0", "rotation.js", 8152, "b06572d6fcb2c9ee513e8adb35341dc8e243ecedc7bcf4ccdb4698a258329e98"},
	{"0.5.0", "upgrade.js", 3631, "34c685fa7251ba808c87b393c4ff72ddc0e8dd8f7b78560faa9ce628420ccf6e"},
	{"0.6.0", "actions.js", 40381, "6fc099e9ff3005d4eb7b2086723ad31fb38e7a4bcd37cb3241036a29c9479269"},
	{"0.6.0", "postquantum.js", 1856, "b35fe363d04635027138e8c3cce77dd274e68cc5dad953d1510c9399e0ea62e7"},
	{"0.6.0", "readers.js", 2270, "4c6777d970a0e66c232a662b67c1bb7775d2d71d46bc22ddd64e5d70acccc80d"},
}

// headBytes is how much of its first line a file keeps in all releases. It is found by that.
const headBytes = 40

// knownFile is a file within a constitution.
type knownFile struct {
	start, end int
	// row is its index in releasedFiles, or the length of that for a text of no release.
	row int
}

// findFile looks for a file, as it is today or was in a release.
func findFile(text string, f File) (at knownFile, found bool) {
	start := strings.Index("\n"+text, "\n"+f.Text[:headBytes])
	if start < 0 {
		return at, false
	}
	rest, today := text[start:], strings.TrimSpace(f.Text)
	if strings.HasPrefix(rest, today) {
		rest, at = today, knownFile{start, start + len(today), len(releasedFiles)}
	}
	for i, r := range releasedFiles {
		// One text of a file may begin with another, so the longest counts.
		if r.name != f.Name || r.size > len(rest) || start+r.size < at.end {
			continue
		}
		if sum := sha256.Sum256([]byte(rest[:r.size])); hex.EncodeToString(sum[:]) == r.digest {
			at = knownFile{start, start + r.size, i}
		}
	}
	return at, at.end > 0
}

// inventory says which known files a constitution has.
type inventory struct {
	replaced string // the constitution with today's text for each of them
	extras   []File // Virtual and Roles, if it has them
	// isDefault: it has the core files, any others in their order, and nothing else.
	isDefault bool
	// rows has the knownFile.row of each file, by name.
	rows map[string]int
}

// coreFiles is the number of files with which each default begins.
const coreFiles = 4

func findFiles(text string) inventory {
	v := inventory{replaced: text, isDefault: true, rows: map[string]int{}}
	files := Files()
	// rest is the text without the files so far. The newest ends at last.
	rest, last, afterCore := text, 0, 0
	for i, f := range append(files, Virtual(), Roles()) {
		at, found := findFile(text, f)
		if !found {
			v.isDefault = v.isDefault && i >= coreFiles
			continue
		}
		old := text[at.start:at.end]
		v.rows[f.Name] = at.row
		v.replaced = strings.Replace(v.replaced, old, strings.TrimSpace(f.Text), 1)
		rest = strings.Replace(rest, old, "", 1)
		if i >= len(files) { // earlier upgrades appended their files after these
			v.extras, last = append(v.extras, f), afterCore
		}
		v.isDefault, last = v.isDefault && at.start >= last, at.end
		if i < coreFiles {
			afterCore = at.end
		}
	}
	v.isDefault = v.isDefault && strings.TrimSpace(rest) == ""
	return v
}

// nameRelease names the newest release of whose default a constitution has all files, or later
// texts of them.
func (v *inventory) nameRelease() string {
	release, end := "", 0
	for i, r := range releasedFiles {
		row, found := v.rows[r.name]
		isExtra := r.name == Virtual().Name || r.name == Roles().Name
		if !isExtra && (!found || row < i) {
			break
		}
		if i+1 == len(releasedFiles) || releasedFiles[i+1].release != r.release {
			release, end = r.release, i
		}
	}
	for _, row := range v.rows {
		if row > end {
			return release + ", with some later files"
		}
	}
	return release
}

// Name says whether a constitution is the default of this program or of a release.
func Name(text string) string {
	v := findFiles(text)
	if !v.isDefault {
		return "not this program's default"
	}
	name := "this program's default"
	if v.replaced != text || len(Missing(text)) > 0 {
		name = "the default of " + v.nameRelease()
	}
	if _, found := v.rows[Virtual().Name]; found {
		name += ", with the actions for virtual nodes"
	}
	if _, found := v.rows[Roles().Name]; found {
		name += ", with roles"
	}
	return name
}

// Identify returns the digest of a constitution, and its Name.
func Identify(text string) string {
	return fmt.Sprintf("SHA-256 %x (%s)", sha256.Sum256([]byte(text)), Name(text))
}
