package untar

import (
	"archive/tar"
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

// SparsePrefix begins the PAX records of a sparse file. GNU tar's manual describes them in "Storing Sparse Files".
const SparsePrefix = "GNU.sparse."

// Extent is a part of a file that is not a hole.
type Extent struct{ Offset, Length int64 }

// End returns the offset after the extent.
func (e Extent) End() int64 { return e.Offset + e.Length }

var errManyExtents = fmt.Errorf("the file has too many holes: at most %d are possible", MaxExtents)

// locateData finds where the stored bytes of a file belong. block is its last header.
func (r *Reader) locateData(h *tar.Header, block []byte) (e Entry, err error) {
	e = Entry{Header: h, sparse: true}
	version := h.PAXRecords[SparsePrefix+"major"] + "." + h.PAXRecords[SparsePrefix+"minor"]
	list := h.PAXRecords[SparsePrefix+"map"] // archive/tar also puts the records of version 0.0 here
	switch {
	case h.Typeflag == tar.TypeGNUSparse:
		h.Typeflag = tar.TypeReg
		e.data, err = r.readOldMap(block)
	case h.Typeflag != tar.TypeReg:
		return Entry{Header: h}, nil
	case version == "1.0":
		e.data, err = r.readMap()
	case version == "." && list == "":
		return Entry{Header: h, data: []Extent{{0, h.Size}}}, nil
	case version == "." || version == "0.0" || version == "0.1":
		e.data, err = parseMap(list)
	default:
		err = fmt.Errorf("the sparse format %.20q is unknown", version)
	}
	if err == nil {
		err = checkMap(e.data, h.Size, r.body.N)
	}
	if err != nil {
		return Entry{}, fmt.Errorf("%.200q: %w", h.Name, err)
	}
	return e, nil
}

// checkMap requires ascending extents within the file, which account for all stored bytes.
func checkMap(data []Extent, size, stored int64) error {
	end := int64(0)
	for _, e := range data {
		if e.Offset < end || e.Length > size-e.Offset {
			return tar.ErrHeader
		}
		end = e.End()
		stored -= e.Length
	}
	if stored != 0 {
		return tar.ErrHeader
	}
	return nil
}

// readOldMap reads the format of `tar --sparse`. The header and each further block have slots for extents, and then a
// byte that tells whether another block follows.
func (r *Reader) readOldMap(block []byte) (data []Extent, _ error) {
	const slotsAt, slotSize, slotsInHeader, slotsInBlock = 386, 2 * numberSize, 4, 21
	from, to := slotsAt, slotsAt+slotsInHeader*slotSize
	for {
		for slot := range slices.Chunk(block[from:to], slotSize) {
			if slot[0] == 0 {
				break
			}
			offset, offsetErr := parseNumber(slot)
			length, lengthErr := parseNumber(slot[numberSize:])
			if err := cmp.Or(offsetErr, lengthErr); err != nil {
				return nil, err
			}
			data = append(data, Extent{offset, length})
		}
		if len(data) > MaxExtents {
			return nil, errManyExtents
		}
		if block[to] == 0 {
			return data, nil
		}
		if _, err := io.ReadFull(r.in, block); err != nil {
			return nil, truncated(err)
		}
		from, to = 0, slotsInBlock*slotSize
	}
}

// readMap reads version 1.0: lines with the count, offsets and lengths precede the data, in whole blocks.
func (r *Reader) readMap() ([]Extent, error) {
	var text bytes.Buffer
	next := func() (int64, error) {
		if !slices.Contains(text.Bytes(), '\n') {
			if _, err := io.CopyN(&text, &r.body, blockSize); err != nil {
				return 0, truncated(err)
			}
		}
		line, err := text.ReadString('\n')
		if err != nil {
			return 0, tar.ErrHeader
		}
		return parseDecimal(strings.TrimSuffix(line, "\n"))
	}
	count, err := next()
	if err != nil {
		return nil, err
	}
	return collectExtents(count, next)
}

// parseMap reads version 0.1: offsets and lengths, separated by commas.
func parseMap(list string) ([]Extent, error) {
	count := (strings.Count(list, ",") + 1) / 2
	return collectExtents(int64(count), func() (int64, error) {
		number, rest, _ := strings.Cut(list, ",")
		list = rest
		return parseDecimal(number)
	})
}

func collectExtents(count int64, next func() (int64, error)) ([]Extent, error) {
	if count > MaxExtents {
		return nil, errManyExtents
	}
	data := make([]Extent, count)
	for i := range data {
		offset, offsetErr := next()
		length, lengthErr := next()
		if err := cmp.Or(offsetErr, lengthErr); err != nil {
			return nil, err
		}
		data[i] = Extent{offset, length}
	}
	return data, nil
}
