package foreign

import (
	"testing"

	"concordat/tests/fixture"
)

func TestWhatOtherProgramsLeaveIsHarmless(t *testing.T) {
	for _, name := range []string{
		".DS_Store", "._ledger_1-5.committed", "Thumbs.db", "Desktop.ini", "@eaDir", "lost+found",
		".nfs000000000123abcd00000001", ".ledger_1-5.committed.Xy3Ab9", ".Trash-1000",
		"ledger_1-5.committed:Zone.Identifier", "System Volume Information",
	} {
		fixture.Equal(t, IsHarmless(name), true, name)
	}
}

func TestWhatMayBeDataIsNot(t *testing.T) {
	for _, name := range []string{
		"", "ledger_6", "ledger_1-5.committed", "ledger_1-5.committed.bak", "ledger_1-5 copy.committed",
		"LEDGER_1-5.COMMITTED", ".ledger_1-5.committed", "notes.txt", ".git", ".env",
		".keyring_5c1f.Xy3Ab9", // it has keys that an erasure must reach
	} {
		fixture.Equal(t, IsHarmless(name), false, name)
	}
}
