// Package floods tests that a node with a hard memory limit lives through more load than fits. The
// tests need both processors, so they run only with -flood, which is the length of each flood.
package floods
