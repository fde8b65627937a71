package replay

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Log is a sequence of Raft entries.
type Log struct {
	Name     string
	Snapshot []byte // the file to start from; nil for an empty store
	Entries  []Entry
}

// Entry is an encoded command, and what a state machine did with it.
type Entry struct {
	Index, Term uint64
	Data        []byte

	Level  int // the feature level that the command needs
	Result Result
	Hashes map[string]uint32 // by table name; only those that differ from the previous entry's
}

// Format returns the text of a recording.
func Format(logs []Log) []byte {
	var text []byte
	for _, log := range logs {
		text = fmt.Appendf(text, "log\t%s\n", log.Name)
		for line := range bytes.Lines(log.Snapshot) {
			text = fmt.Appendf(text, "snapshot\t%s", line)
		}
		for _, e := range log.Entries {
			text = e.appendTo(text)
		}
	}
	return text
}

func (e Entry) appendTo(text []byte) []byte {
	var hashes []string
	for _, table := range slices.Sorted(maps.Keys(e.Hashes)) {
		hashes = append(hashes, fmt.Sprintf("%s=%x", table, e.Hashes[table]))
	}

	command := string(e.Data)
	if !strings.HasPrefix(command, "{") {
		command = hex.EncodeToString(e.Data)
	}

	return fmt.Appendf(text, "entry\t%d\t%d\t%d\t%s\t%s\t%s\n",
		e.Index, e.Term, e.Level, e.Result, strings.Join(hashes, " "), command)
}

// Parse reads the text that Format returned.
func Parse(text []byte) ([]Log, error) {
	var logs []Log
	for i, line := range strings.Split(strings.TrimSuffix(string(text), "\n"), "\n") {
		kind, rest, _ := strings.Cut(line, "\t")
		if kind == "log" {
			logs = append(logs, Log{Name: rest})
			continue
		}
		if len(logs) == 0 {
			return nil, fmt.Errorf("line %d: a recording must start with a log", i+1)
		}

		log := &logs[len(logs)-1]
		switch kind {
		case "snapshot":
			log.Snapshot = append(log.Snapshot, rest+"\n"...)
		case "entry":
			e, err := parseEntry(rest)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
			log.Entries = append(log.Entries, e)
		default:
			return nil, fmt.Errorf("line %d: unknown kind of line %.20q", i+1, kind)
		}
	}
	return logs, nil
}

func parseEntry(line string) (Entry, error) {
	fields := strings.SplitN(line, "\t", 6)
	if len(fields) != 6 {
		return Entry{}, errors.New("an entry must have six fields")
	}

	e := Entry{Result: Result(fields[3]), Hashes: map[string]uint32{}, Data: []byte(fields[5])}
	if _, err := fmt.Sscan(strings.Join(fields[:3], " "), &e.Index, &e.Term, &e.Level); err != nil {
		return Entry{}, fmt.Errorf("index, term and level: %w", err)
	}

	for pair := range strings.FieldsSeq(fields[4]) {
		table, digits, _ := strings.Cut(pair, "=")
		var hash uint32
		if _, err := fmt.Sscanf(digits, "%x", &hash); err != nil {
			return Entry{}, fmt.Errorf("hash of table %s: %w", table, err)
		}
		e.Hashes[table] = hash
	}

	var err error
	if !strings.HasPrefix(fields[5], "{") {
		e.Data, err = hex.DecodeString(fields[5])
	}
	return e, err
}
