package health

// noteWarnings keeps "all is well" from standing above a line that warns, or that gives somebody
// work. It comes after those lines are written, and changes no exit code.
func (s *Summary) noteWarnings(f *Facts, hasExpiringUsers bool) {
	for _, w := range []struct {
		applies bool
		problem string
	}{
		{s.Members != "", "a change of the members needs attention"},
		{len(s.Repairs) > 0, "its storage needs attention"},
		{len(s.Tasks) > 0, "something is left to do"},
		{len(s.Waiting) > 0, "a node at one of your addresses does not take part"},
		{len(f.Unreachable) > 0, "a node that asks to join cannot be reached"},
		{hasExpiringUsers, "a user's certificate needs renewal"},
	} {
		if w.applies {
			s.report(Notice, w.problem)
		}
	}
}
