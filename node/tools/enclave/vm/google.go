// google.go has Google Cloud's format for disks, and its commands. They follow the manual of
// gcloud 528, and have not run at Google.

package vm

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"concordat/node/tools/enclave/image"
)

var google = Cloud{
	Name: "Google Cloud", Platform: "TDX",
	Variables: []Variable{
		{"NAME", "the name of the public address: small letters and digits, unique among all buckets"},
		{"ZONE", "a zone with TDX in the region of that address, as us-central1-a"},
		{"IMAGE", "the folder that has " + image.GoogleFile},
		sourcesVariable,
	},
	sizeUnit: gib, maxSize: 2048 * gib,
	minMTU: 1300, maxMTU: 8896,
	reservedFirst: 2, reservedLast: 2, routesNeighbors: true,
	dns:   netip.MustParseAddr("169.254.169.254"),
	write: (*Disk).writeArchive, steps: googleSteps,
}

// archivedDisk is the only file in an archive.
const archivedDisk = "disk.raw"

// writeArchive packs the disk as Google prescribes. GNU tar neither reads nor stores the holes.
func (d *Disk) writeArchive(ctx context.Context, file *os.File) error {
	dir, err := os.MkdirTemp(filepath.Dir(file.Name()), scratchPrefix)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	raw, err := createPrivate(filepath.Join(dir, archivedDisk))
	if err != nil {
		return err
	}
	defer raw.Close()
	if err := d.writeRaw(ctx, raw); err != nil {
		return err
	}
	gtar, _ := exec.LookPath("gtar") // its name on systems with another tar
	tar := exec.CommandContext(ctx, cmp.Or(gtar, "tar"), "--create", "--file=-", "--format=oldgnu",
		"--sparse", "--owner=0", "--group=0", archivedDisk)
	var messages bytes.Buffer
	compressed := gzip.NewWriter(file)
	tar.Dir, tar.Stdout, tar.Stderr = dir, compressed, &messages
	tar.Env = append(os.Environ(), "TAR_OPTIONS=")
	tarErr := tar.Run()
	if err := cmp.Or(compressed.Close(), ctx.Err()); err != nil {
		return err // which is why tar failed
	}
	if tarErr != nil {
		return fmt.Errorf("packing the disk needs GNU tar: %w: %s", tarErr, &messages)
	}
	return nil
}

const (
	googleZone   = ` --zone "$ZONE"`
	googleRegion = ` --region "${ZONE%-*}"`
	// googleMinGiB is the size of the smallest disk of the type pd-balanced.
	googleMinGiB = 10
)

func googleSteps(d deployment) []Step {
	return []Step{
		step(addressPurpose,
			`gcloud compute addresses describe "$NAME"`+googleRegion+` --format 'value(address)'`),
		step("Upload both disks.",
			continued(`gcloud storage buckets create "gs://$NAME" --location "${ZONE%-*}"`,
				`--uniform-bucket-level-access --public-access-prevention --soft-delete-duration 0`),
			// gcloud would take brackets and stars in a file's name for a pattern.
			`gcloud storage cp - "gs://$NAME/boot.tar.gz" < "$IMAGE/`+image.GoogleFile+`"`,
			`gcloud storage cp - "gs://$NAME/data.tar.gz" < `+d.file),
		step("Make the image.",
			continued(`gcloud compute images create "$NAME-boot" --source-uri "gs://$NAME/boot.tar.gz"`,
				`--guest-os-features UEFI_COMPATIBLE,GVNIC,TDX_CAPABLE`)),
		step(dataDiskPurpose,
			continued(`gcloud compute images create "$NAME-data" --source-uri "gs://$NAME/data.tar.gz"`,
				`--guest-os-features GVNIC`),
			continued(`gcloud compute disks create "$NAME-data"`+googleZone+` --image "$NAME-data"`,
				fmt.Sprintf(`--type pd-balanced --size %dGB`, max(d.size/gib, googleMinGiB))),
			`gcloud compute images delete "$NAME-data" --quiet`,
			`gcloud storage rm "gs://$NAME/data.tar.gz"`),
		step(networkPurpose,
			`gcloud compute networks create "$NAME" --subnet-mode custom --mtu `+d.mtu,
			continued(`gcloud compute networks subnets create "$NAME" --network "$NAME"`+googleRegion,
				`--range `+d.subnet),
			continued(`gcloud compute firewall-rules create "$NAME" --network "$NAME"`,
				`--allow tcp:`+strings.Join(d.ports, ",tcp:")+` --source-ranges "$SOURCES"`)),
		step("Create the VM. The image is not signed for Secure Boot. The size is part of the measurement.",
			continued(`gcloud compute instances create "$NAME"`+googleZone,
				`--machine-type "${SIZE:-c3-standard-4}" --confidential-compute-type TDX`,
				`--maintenance-policy TERMINATE --no-shielded-secure-boot --shielded-vtpm`,
				fmt.Sprintf(`--image "$NAME-boot" --boot-disk-type pd-balanced --boot-disk-size %dGB`,
					googleMinGiB),
				`--boot-disk-interface NVME --disk "name=$NAME-data,interface=NVME,auto-delete=no"`,
				`--network-interface "nic-type=GVNIC,subnet=$NAME,address=$NAME,private-network-ip=`+
					d.address+`"`,
				`--no-service-account --no-scopes`)),
		step(readLogPurpose, `gcloud compute instances get-serial-port-output "$NAME"`+googleZone),
	}
}
