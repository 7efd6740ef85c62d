// Package spin checks a model of the protocol in node/cluster/recovery/DESIGN.md with the model
// checker Spin. The model begins in recovery.pml, and the design note says what it leaves out.
//
// Each search has settings, which bound the events. It visits every state within them, or it fails.
// With -v a test tells each counterexample step by step, also those that it expects.
//
//	make spin
//	tests/run/gotest ./tests/spin -v -settings 'cuts=2; writes=1; oldDisks=1'
package spin
