package format

import (
	"bufio"
	"bytes"
	"fmt"

	"github.com/stream-arrow/twgd/sources/files/internal/text"
	"github.com/stream-arrow/twgd/sources/internal/arrowipc"
	"github.com/stream-arrow/twgd/sources/internal/filerows"
)

// batchFile is the Decoder of Parquet and Arrow files.
type batchFile struct{ *filerows.Reader }

func (f batchFile) Position() text.Position { return text.Position{Offset: f.Passed()} }

func openParquet(c *content, skip int64, key string) (Decoder, error) {
	data, err := c.section()
	if err != nil {
		return nil, err
	}
	r, err := filerows.OpenParquet(data, data.Size(), filerows.ParquetOptions{Skip: skip, Buffer: c.Buffer, Key: key})
	if err != nil {
		return nil, err
	}
	return batchFile{r}, nil
}

func openArrow(c *content, skip int64, key string) (Decoder, error) {
	if bytes.HasPrefix(c.head, []byte(arrowFileMagic)) {
		data, err := c.section()
		if err != nil {
			return nil, err
		}
		r, err := arrowipc.OpenFile(data, maxBlock, key)
		if err != nil {
			return nil, fmt.Errorf("it is not a complete Arrow file: %w", err)
		}
		return batchFile{filerows.NewReader(r.Schema(), skip, r.Read, func() {})}, nil
	}
	stream, err := c.stream(0, 0, c.Buffer)
	if err != nil {
		return nil, err
	}
	r, err := arrowipc.OpenStream(bufio.NewReaderSize(stream, int(min(int64(c.Buffer), c.Size))), maxBlock, key)
	if err != nil {
		stream.Close()
		return nil, fmt.Errorf("it is not an Arrow file or stream: %w", err)
	}
	return batchFile{filerows.NewReader(r.Schema(), skip, r.Read, func() { stream.Close() })}, nil
}
