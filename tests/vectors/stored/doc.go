// Package stored tests that today's code opens all that each release has stored. It builds no
// earlier release: testdata has one archive for each release from 0.2.0 on, and format1 has 0.1.0.
//
// The script record makes such an archive with a release's program, and `make release` runs it. It
// founds a service of one organisation, uses each feature that stores something, replaces the
// ledger secret, cuts the power once, and kills the node at the end. An archive never changes. When
// a release stores something new, add that to the script, and check it from that version on.
//
//	alice    the organisation's folder, with its keys, its node's disk and its follower's folder
//	backup   a backup of the service
//	exports  the chart's Secret and values, and the archives for systemd
//	library  an app with the library, whose rows are in the service
//	user     the keys of callers, and their receipts, proofs and disclosures
//
// All keys are test keys. The certificates that a test needs last a hundred years. The others
// expire, as they do in a real backup.
package stored
