package chunk

// SetMaxFile lowers the size limit of files, so that tests need not write 4 GiB.
func (w *Writer) SetMaxFile(n int64) { w.maxFile = n }

// MaxOpenChunks is maxOpenChunks.
const MaxOpenChunks = maxOpenChunks
