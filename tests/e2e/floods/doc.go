// Package floods tests that a node with a hard memory limit lives through more load than fits. The
// tests need both processors, so their stage runs alone.
package floods
