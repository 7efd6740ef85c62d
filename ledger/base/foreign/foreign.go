// Package foreign decides, for every reader of a folder, which entries of other programs are
// harmless. Readers pass them over, and a folder with only such entries counts as empty.
package foreign

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// harmlessNames are in lower case, since Windows and its shares change the case of names.
var harmlessNames = []string{
	// File systems.
	"lost+found", ".snapshot", ".snapshots", ".zfs", "aquota.group", "aquota.user",
	// macOS.
	".appledouble", ".documentrevisions-v100", ".ds_store", ".fseventsd", ".localized",
	".spotlight-v100", ".temporaryitems", ".trashes", "icon\r",
	// Windows.
	"$recycle.bin", "desktop.ini", "ehthumbs.db", "system volume information", "thumbs.db",
	// Storage appliances.
	"#recycle", "#snapshot", ".@__thumb", "@eadir", "@recently-snapshot", "@recycle", "~snapshot",
	// Other desktops, and programs that copy folders.
	".directory", ".gitkeep", ".keep", ".rsync-partial", ".stfolder", ".~tmp~",
}

var harmlessPatterns = regexp.MustCompile(strings.Join([]string{
	`^\._`, `:zone\.identifier$`, // the attributes of another file, by macOS and by Windows
	`^\.(nfs|fuse_hidden|smbdelete)[0-9a-z]+$`, // a removed file that is still open on a share
	`^\.trash-\d+$`,
	`^\.(ledger_|snapshot_|[0-9a-f]{64}).*\.[0-9a-z]{6}$`, // a file that rsync is writing
}, "|"))

// IsHarmless reports whether a name is one that a desktop, a file system or a copying program
// leaves in folders. No file of a ledger, a backup or a node has such a name.
func IsHarmless(name string) bool {
	name = strings.ToLower(name)
	if strings.HasSuffix(name, ".committed") && name[0] != '.' {
		return false // a folder may have millions of these
	}
	return slices.Contains(harmlessNames, name) || harmlessPatterns.MatchString(name)
}

// ReadDir is os.ReadDir without the harmless entries.
func ReadDir(dir string) ([]os.DirEntry, error) {
	entries, err := os.ReadDir(dir)
	return slices.DeleteFunc(entries, func(e os.DirEntry) bool { return IsHarmless(e.Name()) }), err
}
