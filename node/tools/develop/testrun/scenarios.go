package testrun

import (
	"errors"

	"concordat/node/tools/develop/testbed"
)

// This file is the bridge's side of assert.alike. During a scenario, its service takes the place
// of the test's own.

func (b *bridge) beginComparison(a bridgeArgs) (any, error) {
	if b.service != b.own {
		return nil, errors.New("a scenario cannot call assert.alike")
	}
	b.comparison = &testbed.Comparison{Config: b.config, Observer: a.Observer}
	return nil, nil
}

func (b *bridge) beginScenario(bridgeArgs) (any, error) {
	s, err := b.comparison.Begin(b.ctx)
	if err == nil {
		b.service = s
	}
	return nil, err
}

// endScenario returns what is wrong with the scenario, "" for nothing.
func (b *bridge) endScenario(bridgeArgs) (any, error) {
	s := b.service
	b.service = b.own
	if err := b.comparison.End(s); err != nil {
		return err.Error(), nil
	}
	return "", nil
}

// close ends the services, also that of a scenario which ran out of time.
func (b *bridge) close() error {
	if b.service != b.own {
		return errors.Join(b.service.Close(), b.own.Close())
	}
	return b.own.Close()
}
