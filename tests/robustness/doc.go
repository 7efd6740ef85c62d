// Package robustness runs services of three and five real processes while they are killed, paused,
// cut off and lose their disks. From the responses that clients got, and from the ledgers, it
// decides whether anything was lost, made up or out of order. See DESIGN.md; `make robustness` runs
// it.
package robustness
