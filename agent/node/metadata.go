package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/atomicfile"
)

// maxMetadataBytes limits the keys and values of a node's metadata, like that in the configuration.
const maxMetadataBytes = 16 << 10

// dynamicMetadata is the node metadata that was set through the API. It overrides the configuration, and is kept in the
// data directory.
type dynamicMetadata struct {
	mu     sync.Mutex
	values map[string]*string // nil hides a key of the configuration; the map is replaced, never modified
}

func (c *Client) metadataFile() string { return filepath.Join(c.cfg.DataDir, "node-meta.json") }

// loadMetadata reads the dynamic metadata that an earlier agent has stored.
func (c *Client) loadMetadata() {
	data, err := os.ReadFile(c.metadataFile())
	if err == nil {
		err = json.Unmarshal(data, &c.metadata.values)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		c.log.Error("cannot read the node's dynamic metadata; apply it again", "file", c.metadataFile(), "error", err)
	}
}

// Metadata returns the node's metadata.
func (c *Client) Metadata() *api.NodeMetadata {
	c.metadata.mu.Lock()
	defer c.metadata.mu.Unlock()
	static := c.agent.Config().Client.Meta
	return &api.NodeMetadata{Meta: mergeMetadata(static, c.metadata.values), Dynamic: c.metadata.values, Static: static}
}

// ApplyMetadata sets the given keys, and removes those whose value is nil. The node registers the result shortly after.
func (c *Client) ApplyMetadata(changes map[string]*string) error {
	c.metadata.mu.Lock()
	defer c.metadata.mu.Unlock()
	static := c.agent.Config().Client.Meta
	next := map[string]*string{}
	maps.Copy(next, c.metadata.values)
	for key, value := range changes {
		if key == "" || strings.ContainsFunc(key, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }) {
			return api.NewError(api.CodeInvalid, "use a key such as rack",
				"the metadata key %.100q is empty or contains spaces or control characters", key)
		}
		next[key] = value
		if _, configured := static[key]; value == nil && !configured {
			delete(next, key)
		}
	}
	size := 0
	for key, value := range mergeMetadata(static, next) {
		size += len(key) + len(value)
	}
	if size > maxMetadataBytes {
		return api.NewError(api.CodeInvalid, "remove some keys",
			"the node's metadata would have %d bytes, the limit is %d", size, maxMetadataBytes)
	}
	data, err := json.Marshal(next)
	if err == nil {
		err = atomicfile.Write(c.metadataFile(), data, atomicfile.Options{Sync: true})
	}
	if err != nil {
		return fmt.Errorf("store the node's metadata: %w", err)
	}
	c.metadata.values = next
	c.LookAgain()
	return nil
}

func mergeMetadata(static map[string]string, dynamic map[string]*string) map[string]string {
	if len(dynamic) == 0 {
		return static
	}
	merged := map[string]string{}
	maps.Copy(merged, static)
	for key, value := range dynamic {
		if value == nil {
			delete(merged, key)
		} else {
			merged[key] = *value
		}
	}
	return merged
}
