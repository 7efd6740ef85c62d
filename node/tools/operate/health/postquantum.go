package health

import (
	"context"
	"fmt"

	"concordat/node/client"
	"concordat/node/tools/govern/roster"
)

// fetchPostQuantum takes a service that does not answer for one without the rule.
func (f *Facts) fetchPostQuantum(ctx context.Context, c *client.Client) {
	if info, err := c.ServiceInfo(ctx); err == nil {
		f.PostQuantumFrom = info.PostQuantumFrom
	}
	if f.PostQuantumFrom == 0 && f.IsClosed {
		if members, err := c.Members(ctx); err == nil {
			f.PostQuantumAdvice = roster.AdviseOnRecoveryKeys(members)
		}
	}
}

func (s *Summary) notePostQuantum(f *Facts) {
	if s.PostQuantumFrom = f.PostQuantumFrom; s.PostQuantumFrom > 0 {
		s.PostQuantum = fmt.Sprintf("entries from seqno %d on stay secret if RSA and elliptic curves are broken", f.PostQuantumFrom)
	} else if f.PostQuantumAdvice != "" {
		s.PostQuantum = "not yet: " + f.PostQuantumAdvice
	}
}
