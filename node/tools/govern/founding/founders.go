package founding

// ReadFoundersCards returns the cards of the invitation that the organisation in a folder accepted.
func ReadFoundersCards(dir string) ([]Card, error) {
	inv, err := (&Folder{dir: dir}).ReadInvitation()
	if err != nil {
		return nil, err
	}
	return inv.Cards, nil
}
