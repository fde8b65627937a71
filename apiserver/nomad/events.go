package nomad

import (
	"encoding/json"
	"fmt"
)

// events is a line of the event stream. Gaps and the final error are passed through unchanged.
type events struct {
	Index  uint64          `json:",omitempty"`
	Time   int64           `json:",omitempty"`
	Events []event         `json:",omitempty"`
	Gap    json.RawMessage `json:",omitempty"`
	Error  json.RawMessage `json:",omitempty"`
}

type event struct {
	Topic      string
	Type       string
	Key        string
	Namespace  string
	FilterKeys []string
	Index      uint64
	Payload    map[string]json.RawMessage // one object, keyed by its kind
}

// eventsOf translates the payloads of a line.
func eventsOf(line []byte) (any, error) {
	var out events
	if err := json.Unmarshal(line, &out); err != nil {
		return nil, err
	}
	return out, translatePayloads(out.Events)
}

func translatePayloads(all []event) error {
	translators := map[string]translator{
		"Allocation": translate(allocOf),
		"Job":        translate(storedJob),
		"Node":       translate(nodeOf),
	}
	for _, e := range all {
		for kind, row := range e.Payload {
			convert, ok := translators[kind]
			if !ok {
				continue
			}
			translated, err := convert.json(row)
			if err != nil {
				return fmt.Errorf("%s %s: %w", kind, e.Key, err)
			}
			e.Payload[kind] = translated
		}
	}
	return nil
}
