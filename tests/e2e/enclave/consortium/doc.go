// Package consortium tests what organisations do with enclaves: they build one measurement, found a
// service by the manual's lines, and keep their nodes' folders. It uses the stand-in for EGo, and
// also the ego on PATH.
package consortium
