package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"reflect"
	"regexp"
	"slices"

	"github.com/drover-io/drover/internal/testing/replay"
	"github.com/drover-io/drover/state"
)

// maxVariedBytes limits the logs that are tried at each level. The few longer ones would take most of the time.
const maxVariedBytes = 5500

// atEachLevel returns the variants of a log: one with its own levels, as far as the release supports them, and one for
// each level, in which the cluster stays at that level and rises only at the end.
func atEachLevel(log replay.Log) []replay.Log {
	variants := []replay.Log{withLevels(log, func(own int) int { return min(own, state.MaxLevel) })}

	for level := state.MaxLevel; level >= 1 && size(log) <= maxVariedBytes; level-- {
		variant := withLevels(log, func(int) int { return level })
		if slices.ContainsFunc(variants, func(v replay.Log) bool { return sameInput(v, variant) }) {
			continue
		}
		variant.Name = fmt.Sprintf("%s at level %d", log.Name, level)
		variants = append(variants, variant)
	}

	for i := range variants {
		last := variants[i].Entries[len(log.Entries)-1]
		data := raiseEntry(state.RaiseLevel{Term: last.Term, Level: state.MaxLevel})
		raise := replay.Entry{Index: last.Index + 1, Term: last.Term, Data: data}
		variants[i].Entries = append(variants[i].Entries, raise)
	}
	return variants
}

func sameInput(a, b replay.Log) bool {
	sameData := func(x, y replay.Entry) bool { return bytes.Equal(x.Data, y.Data) }
	return bytes.Equal(a.Snapshot, b.Snapshot) && slices.EqualFunc(a.Entries, b.Entries, sameData)
}

// withLevels returns a copy of a log in which replace has changed the level of the snapshot and of each RaiseLevel.
func withLevels(log replay.Log, replace func(int) int) replay.Log {
	log.Entries = slices.Clone(log.Entries)
	for i, e := range log.Entries {
		if state.KindOf(e.Data) != "RaiseLevel" {
			continue
		}
		cmd, _ := state.Decode(e.Data) // selection drops an entry that does not decode
		if raise, ok := cmd.(state.RaiseLevel); ok {
			raise.Level = replace(raise.Level)
			log.Entries[i].Data = raiseEntry(raise)
		}
	}

	if log.Snapshot != nil {
		log.Snapshot = snapshotAtLevel(log.Snapshot, replace)
	}
	return log
}

func raiseEntry(c state.RaiseLevel) []byte { return replay.Encoded("RaiseLevel", 1, mustMarshal(c)) }

// snapshotRecord is one line of a snapshot file.
type snapshotRecord struct {
	Kind string
	Row  json.RawMessage
}

var levelField = regexp.MustCompile(`"Level":(\d+)`)

// snapshotAtLevel changes the level in the first two records of a snapshot file, which are the header and the metadata.
func snapshotAtLevel(file []byte, replace func(int) int) []byte {
	var records [][]byte
	for line := range bytes.Lines(file) {
		records = append(records, bytes.TrimSpace(line[bytes.IndexByte(line, '{'):]))
	}

	for i := range 2 {
		records[i] = levelField.ReplaceAllFunc(records[i], func(field []byte) []byte {
			var level int
			_, _ = fmt.Sscanf(string(field), `"Level":%d`, &level) // the pattern has matched
			return fmt.Appendf(nil, `"Level":%d`, replace(level))
		})
	}
	return snapshotFile(records[:len(records)-1])
}

// snapshotWith returns the snapshot file of a cluster that has been restored from a backup with the given rows.
func snapshotWith(rows []snapshotRecord) []byte {
	header := state.Header{
		Format: state.FormatVersion, ClusterID: "c", Level: state.MaxLevel, Generation: 1, Index: startIndex,
	}
	meta := map[string]any{"ClusterID": header.ClusterID, "Level": header.Level, "Generation": header.Generation}

	records := [][]byte{
		mustMarshal(snapshotRecord{"header", mustMarshal(header)}),
		mustMarshal(snapshotRecord{"meta", mustMarshal(meta)}),
	}
	for _, row := range rows {
		records = append(records, mustMarshal(row))
	}
	return snapshotFile(records)
}

// snapshotFile adds checksums and a trailer to records, as Snapshot.Save does.
func snapshotFile(records [][]byte) []byte {
	var file []byte
	checksum := func(data []byte) string {
		return fmt.Sprintf("%08x", crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)))
	}
	write := func(record []byte) { file = fmt.Appendf(file, "%s %d %s\n", checksum(record), len(record), record) }

	for _, record := range records {
		write(record)
	}
	trailer := mustMarshal(map[string]any{"Records": len(records), "CRC": checksum(file)})
	write(mustMarshal(snapshotRecord{"trailer", trailer}))
	return file
}

// mustMarshal encodes a value that this program has made.
func mustMarshal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

// belowLevelLog returns a log that proposes each command, and each field that raises the level of a command, to a
// cluster that is one level too low.
func belowLevelLog() (replay.Log, error) {
	type proposal struct{ kind, body string }
	byLevel := map[int][]proposal{}

	for _, kind := range slices.Sorted(slices.Values(state.Kinds())) {
		zero, err := replay.ZeroCommand(kind)
		if err != nil {
			return replay.Log{}, err
		}

		cmd := reflect.New(reflect.TypeOf(zero)).Elem()
		setEachField(cmd, 0, 1, func(enclosing int) int {
			level := replay.LevelOf(cmd.Interface().(state.Command))
			if level > enclosing {
				byLevel[level] = append(byLevel[level], proposal{kind, string(mustMarshal(cmd.Interface()))})
			}
			return max(level, enclosing)
		})
	}

	log := newLog("commands and fields below their level")
	for level := 1; level < state.MaxLevel; level++ {
		proposeLevel(&log, level)
		for _, p := range byLevel[level+1] {
			propose(&log, p.kind, level+1, p.body)
		}
	}
	return log, nil
}

// maxDepth ends the walk through recursive types.
const maxDepth = 16

// setEachField gives v and then each value within it a value other than zero, one at a time, and calls visit. visit
// receives the level that it returned for the enclosing value.
func setEachField(v reflect.Value, depth, enclosing int, visit func(enclosing int) int) {
	if depth > maxDepth || !v.CanSet() {
		return
	}
	defer v.SetZero()

	inner := setNonZero(v)
	level := visit(enclosing)
	for _, field := range inner {
		setEachField(field, depth+1, level, visit)
	}

	// The elements of a map cannot be changed in place.
	if v.Kind() == reflect.Map && v.Len() > 0 {
		key, element := v.MapKeys()[0], reflect.New(v.Type().Elem()).Elem()
		setEachField(element, depth+1, level, func(enclosing int) int {
			v.SetMapIndex(key, element)
			return visit(enclosing)
		})
	}
}

// setNonZero sets a scalar, or gives a container one zero element. It returns the settable values within v.
func setNonZero(v reflect.Value) (inner []reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte("1"))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString("x")
	case v.CanInt(), v.CanUint(), v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		inner = append(inner, v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		inner = append(inner, v.Index(0))
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), reflect.Zero(v.Type().Elem()))
	case kind == reflect.Struct:
		for i := range v.NumField() {
			inner = append(inner, v.Field(i))
		}
	}
	return inner
}
