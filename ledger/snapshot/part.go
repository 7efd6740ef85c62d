package snapshot

import "concordat/ledger"

// EntryBytesIn returns how much of its entry an unfinished file has. It checks nothing.
func EntryBytesIn(file File) (int64, error) {
	size, err := file.Size()
	if err != nil {
		return 0, err
	}
	header := make([]byte, ledger.HeaderSize)
	if err := readFull(file, header, 0); err != nil {
		return 0, err
	}
	h, _ := ledger.ParseHeader(header) // it has the size even above a chunk file's limit
	return min(size, int64(h.Total())), nil
}
