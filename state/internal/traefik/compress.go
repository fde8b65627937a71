package traefik

import (
	"mime"
	"slices"
)

// Compression holds the options of a compress middleware.
type Compression struct {
	Included  []string `json:",omitempty"` // media types; empty means all that are not excluded
	Excluded  []string `json:",omitempty"`
	MinBytes  int      `json:",omitempty"` // 0 means the default
	Encodings []string `json:",omitempty"` // in order of preference; empty means all
}

// ParseCompression returns the options of a compress middleware, or nil if it has none.
func ParseCompression(o *Options) *Compression {
	const maxBuffered = 1 << 20 // that much of each response is held in memory
	mediaTypes := func(option string) (all []string) {
		for _, text := range o.List(option) {
			mediaType, _, err := mime.ParseMediaType(text)
			if err != nil {
				o.Failf("%s: %.64q is not a media type", option, text)
			}
			all = append(all, mediaType)
		}
		return all
	}

	c := &Compression{
		Included: mediaTypes("includedcontenttypes"), Excluded: mediaTypes("excludedcontenttypes"),
		MinBytes: int(o.Int("minresponsebodybytes", 0, maxBuffered)), Encodings: o.List("encodings"),
	}
	for _, name := range c.Encodings {
		if !slices.Contains([]string{"gzip", "br", "zstd"}, name) {
			o.Failf("encodings must be gzip, br or zstd, got %.64q", name)
		}
	}
	if len(c.Included)+len(c.Excluded)+c.MinBytes+len(c.Encodings) == 0 {
		return nil
	}
	return c
}
