package snapshot

// PrivateMapReader holds the private maps of a snapshot, which are read piece by piece. A list of
// items would take memory beside the bytes, a fifth more for small values.
type PrivateMapReader struct {
	mapCursor
	m    Map // the current one, without its items
	more bool
	used int // how many bytes ConsumedBytes returned
}

// newOpened checks all maps before any of them is used.
func newOpened(plain []byte) (*PrivateMapReader, error) {
	c := mapCursor{maps: domainReader{b: plain}}
	for {
		if _, ok := c.nextMap(); !ok {
			break
		}
		for _, ok := c.nextItem(); ok; _, ok = c.nextItem() {
		}
		if c.items.err != nil {
			return nil, c.items.err
		}
	}
	if c.maps.err != nil {
		return nil, c.maps.err
	}
	o := &PrivateMapReader{mapCursor: mapCursor{maps: domainReader{b: plain}}}
	o.m, o.more = o.nextMap()
	return o, nil
}

// Next returns a part of one map. Its items have about size bytes together, and are at most as many
// as the capacity of into, which it uses. It returns false after the last map.
func (o *PrivateMapReader) Next(into []Item, size int) (part Map, ok bool) {
	if !o.more {
		return part, false
	}
	part = o.m
	part.Items = into[:0]
	for len(part.Items) < cap(into) && size > 0 {
		item, ok := o.nextItem()
		if !ok {
			o.m, o.more = o.nextMap()
			break
		}
		size -= len(item.Key) + len(item.Value)
		part.Items = append(part.Items, item)
	}
	return part, true
}

// ConsumedBytes returns the bytes of the parts that Next returned since the last call. The caller
// must be done with these parts, and may then overwrite the bytes.
func (o *PrivateMapReader) ConsumedBytes() []byte {
	end := o.maps.off - len(o.items.b) + o.items.off
	b := o.maps.b[o.used:end]
	o.used = end
	return b
}
