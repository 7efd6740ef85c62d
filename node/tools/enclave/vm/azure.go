// azure.go has Azure's format for disks, and its commands. They follow the sources of az 2.91, and
// have not run at Azure.

package vm

import (
	"context"
	"crypto/rand"
	"net/netip"
	"os"
	"strings"

	"concordat/node/tools/enclave/image"
)

var azure = Cloud{
	Name: "Azure", Platform: "AzureSNP",
	Variables: []Variable{
		{"NAME", "the name of the resource group and its public address: 3 to 24 small letters and digits, unique in Azure"},
		{"IMAGE", "the folder that has " + image.VHDFile},
		sourcesVariable,
	},
	sizeUnit: mib, maxSize: 2040 * gib, // the limit of the format
	minMTU: 576, maxMTU: 1500,
	reservedFirst: 4, reservedLast: 1,
	dns:   netip.MustParseAddr("168.63.129.16"),
	write: (*Disk).writeVHD, steps: azureSteps,
}

// writeVHD writes a fixed VHD, which stays a sparse file.
func (d *Disk) writeVHD(ctx context.Context, file *os.File) error {
	if err := d.writeRaw(ctx, file); err != nil {
		return err
	}
	var id [16]byte
	rand.Read(id[:])
	_, err := file.WriteAt(image.VHDFooter(d.Size, id), d.Size)
	return err
}

const (
	azureGroup   = ` --resource-group "$NAME"`
	azureAccount = ` --account-name "$NAME" --auth-mode key`
	azureBlobs   = azureAccount + ` --container-name disks`
	azureImage   = `--gallery-name "$NAME" --gallery-image-definition node`
)

func azureBlobURL(name string) string {
	return `"https://$NAME.blob.core.windows.net/disks/` + name + `"`
}

func azureSteps(d deployment) []Step {
	return []Step{
		step(addressPurpose,
			`az network public-ip show`+azureGroup+` --name "$NAME" --query ipAddress`),
		step("Upload both disks.",
			continued(`az storage account create`+azureGroup+` --name "$NAME"`,
				`--sku Standard_LRS --kind StorageV2 --allow-blob-public-access false`),
			`az storage container create`+azureAccount+` --name disks`,
			continued(`az storage blob upload`+azureBlobs,
				`--type page --name boot.vhd --file "$IMAGE/`+image.VHDFile+`"`),
			continued(`az storage blob upload`+azureBlobs, `--type page --name data.vhd --file `+d.file)),
		step(dataDiskPurpose,
			continued(`az disk create`+azureGroup+` --name data --sku Premium_LRS`,
				`--source `+azureBlobURL("data.vhd")),
			continued(`az storage blob delete`+azureBlobs, `--name data.vhd`)),
		step("Make the image. It is specialized, because it has no agent that reports to Azure.",
			`az sig create`+azureGroup+` --gallery-name "$NAME"`,
			continued(`az sig image-definition create`+azureGroup, azureImage,
				`--publisher concordat --offer node --sku azure --os-type Linux --os-state Specialized`,
				`--hyper-v-generation V2 --features SecurityType=ConfidentialVMSupported`),
			continued(`az sig image-version create`+azureGroup,
				azureImage+` --gallery-image-version 1.0.0`,
				`--os-vhd-storage-account "$NAME" --os-vhd-uri `+azureBlobURL("boot.vhd"))),
		azureNetworkStep(d),
		step("Create the VM. The image is not signed for Secure Boot. az asks for an SSH key, and uses none.",
			continued(`image_id=$(az sig image-version show`+azureGroup,
				azureImage+` --gallery-image-version 1.0.0`, `--query id --output tsv)`),
			continued(`az vm create`+azureGroup+` --name node --size "${SIZE:-Standard_DC2as_v5}"`,
				`--image "$image_id" --specialized --enable-agent false`,
				`--security-type ConfidentialVM --os-disk-security-encryption-type VMGuestStateOnly`,
				`--enable-vtpm true --enable-secure-boot false`,
				`--attach-data-disks data --nics node --boot-diagnostics-storage "$NAME"`,
				`--admin-username unused --generate-ssh-keys`)),
		step(readLogPurpose, `az vm boot-diagnostics get-boot-log`+azureGroup+` --name node`),
	}
}

// azureNetworkStep turns accelerated networking off: the image has no driver for its cards.
func azureNetworkStep(d deployment) Step {
	return step(networkPurpose,
		continued(`az network vnet create`+azureGroup+` --name node`,
			`--address-prefixes `+d.subnet+` --subnet-name node --subnet-prefixes `+d.subnet),
		`az network nsg create`+azureGroup+` --name node`,
		continued(`az network nsg rule create`+azureGroup+` --nsg-name node --name node`,
			`--priority 100 --direction Inbound --access Allow --protocol Tcp`,
			`--destination-port-ranges `+strings.Join(d.ports, " "),
			`--source-address-prefixes $(echo "$SOURCES" | tr , ' ')`),
		continued(`az network nic create`+azureGroup+` --name node --vnet-name node --subnet node`,
			`--private-ip-address `+d.address+` --public-ip-address "$NAME"`,
			`--network-security-group node --accelerated-networking false`))
}
