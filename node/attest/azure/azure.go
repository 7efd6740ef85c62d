// Package azure makes and verifies evidence of Azure's confidential virtual machines on SEV-SNP.
package azure
