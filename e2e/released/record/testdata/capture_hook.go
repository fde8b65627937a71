package state

import (
	"bytes"
	"errors"

	"github.com/drover-io/drover/e2e/released/record/probe"
)

// apply wraps the release's method of that name, which the recorder renames.
func (s *Snapshot) apply(index, term uint64, cmd Command) (applyStep, any) {
	step, result := s.applyUncaptured(index, term, cmd)

	probe.Capture(probe.Transition{
		From:     probe.State{Index: s.index, Hashes: s.Hash()},
		To:       probe.State{Index: index, Hashes: step.next.Hash()},
		Term:     term,
		Snapshot: s.capturedFile,
		Command: func() ([]byte, error) {
			if index%4 == 0 { // some entries cover the compact encodings; JSON is easier to read
				return EncodeCompact(cmd)
			}
			return Encode(cmd)
		},
	})
	return step, result
}

func (s *Snapshot) capturedFile() ([]byte, error) {
	rows := 0
	for _, table := range s.Tables() {
		rows += table.Rows
	}
	if rows > 60 {
		return nil, errors.New("too many rows")
	}
	if s.index == 0 && s.Hash() == newSnapshot().Hash() {
		return nil, nil
	}

	var file bytes.Buffer
	err := s.Save(&file)
	return file.Bytes(), err
}
