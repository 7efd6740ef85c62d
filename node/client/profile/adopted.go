package profile

// UpdateAdopted repeats the change of a folder's profile in the copies that the user adopted. So
// they stay of use, and the folder stays adopted.
func (s Store) UpdateAdopted(before, after *Profile) error {
	list, err := s.List()
	if err != nil {
		return err
	}
	for _, p := range list {
		if !before.ActsLike(p) {
			continue
		}
		changed := *after
		changed.Name = p.Name
		if err := changed.Write(s.path(p.Name)); err != nil {
			return err
		}
	}
	return nil
}
