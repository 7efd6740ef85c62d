package api

// MaxIdle is the bound on Idle.
const MaxIdle = maxIdle

func (a *Apps) Idle() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	n := 0
	for _, g := range a.mu.generations {
		n += g.idleCount
	}
	return n
}

// NewScriptsWithin is like NewScripts with other least limits.
func NewScriptsWithin(floor Limits) *Scripts {
	s := NewScripts()
	s.minLimits = floor
	return s
}

func (s *Scripts) IdleScripts() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.idle)
}
