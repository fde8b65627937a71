package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// printed is the result that a command printed in one region.
type printed struct {
	done  bool
	items []any
	names []string // for -o name

	// For a table.
	isList  bool
	empty   string
	columns []Column[regionRow]
	rows    []map[string]string // cells by header
}

// regionRow is a row of a table for several regions.
type regionRow struct {
	region string
	cells  map[string]string
}

// keeper returns where w keeps results instead of printing them, or nil.
func keeper(w io.Writer) *printed {
	if s, ok := w.(*Screen); ok {
		return s.keep
	}
	return nil
}

// keepList stores a list in p. Only its footer is written to w.
func keepList[T any](p *printed, w io.Writer, s Output, l List[T]) error {
	p.done, p.isList, p.empty = true, true, l.Empty
	for _, x := range l.Items {
		p.items = append(p.items, x)
		p.names = append(p.names, l.Name(x))
	}
	if s.MachineReadable() {
		return nil
	}

	columns := slices.DeleteFunc(slices.Clone(l.Columns), func(c Column[T]) bool { return c.Wide && !s.wide() })
	for _, c := range columns {
		p.columns = append(p.columns, Column[regionRow]{Header: c.Header, Title: c.Title, DropOrder: c.DropOrder,
			Optional: c.Optional, Cell: func(r regionRow) string { return OrDash(r.cells[c.Header]) }})
	}
	for _, x := range l.Items {
		cells := map[string]string{}
		for _, c := range columns {
			cells[c.Header] = c.text(w, x, time.Now())
		}
		p.rows = append(p.rows, cells)
	}

	if l.Footer == nil || len(l.Items) == 0 {
		return nil
	}
	return l.Footer(w)
}

// keepValue stores a single result in p. Only its text form is written to w.
func keepValue(p *printed, w io.Writer, s Output, v any, printText func(io.Writer) error) error {
	if s.Format == FormatName {
		return errors.New("this command does not support -o name; use -o json")
	}

	p.done, p.items = true, []any{v}
	if s.MachineReadable() {
		return nil
	}
	return printText(w)
}

// printRegions prints the lists of several regions as one.
func printRegions(w io.Writer, cmd *cobra.Command, all RegionResults[*printed], complete bool) error {
	s := outputOf(cmd)
	results := slices.DeleteFunc(slices.Clone(all), func(r *RegionResult[*printed]) bool {
		return r.Value == nil || !r.Value.done
	})
	switch {
	case s.MachineReadable():
		return printItems(w, s, results)
	case !results[0].Value.isList:
		return writeTextTable(w, UpperFirst(cmd.Name()), results)
	}

	l := List[regionRow]{Columns: []Column[regionRow]{
		{Header: "Region", Cell: func(r regionRow) string { return r.region }},
	}}
	if complete {
		l.Empty = results[0].Value.empty
	}
	for _, r := range results {
		for _, c := range r.Value.columns { // a region may have more columns, such as for its sites
			if !slices.ContainsFunc(l.Columns, func(x Column[regionRow]) bool { return x.Header == c.Header }) {
				l.Columns = append(l.Columns, c)
			}
		}
		for _, cells := range r.Value.rows {
			l.Items = append(l.Items, regionRow{r.Region, cells})
		}
	}

	if err := PrintList(w, s, l); err != nil {
		return err
	}
	writeTexts(w, results)
	return nil
}

// writeTexts writes the remaining output of each region.
func writeTexts(w io.Writer, results RegionResults[*printed]) {
	for _, r := range results {
		writePrefixed(w, r.Region, r.out.String())
	}
}

// writeTextTable writes the lines of each region next to its name. No line is truncated.
func writeTextTable(w io.Writer, header string, results RegionResults[*printed]) error {
	var rows [][]string
	for _, r := range results {
		for line := range strings.SplitSeq(r.out.String(), "\n") {
			if line != "" {
				rows = append(rows, []string{r.Region, line})
			}
		}
	}

	return Output{Format: formatWide}.Print(w, nil, func(w io.Writer) error {
		return WriteTable(w, "Region|"+header, rows)
	})
}

// printItems prints the items of all regions for scripts. Each has the field Region, and a name is REGION/NAME.
func printItems(w io.Writer, s Output, results RegionResults[*printed]) error {
	fields := jsonFields
	if s.template.t != nil {
		s.template.t.Option("missingkey=error")
		fields = goFields
	}

	items := []map[string]any{}
	for _, r := range results {
		if r.Value == nil {
			continue
		}

		for i, x := range r.Value.items {
			if s.Format == FormatName {
				fmt.Fprintf(w, "%s/%s\n", OneLine(r.Region), OneLine(r.Value.names[i]))
				continue
			}

			item, err := fields(x)
			if err != nil {
				return fmt.Errorf("region %s: %w", r.Region, err)
			}
			item["Region"] = r.Region // replaces what the region says about itself
			items = append(items, item)
		}
	}

	if s.Format == FormatName {
		return nil
	}
	return s.Print(w, items, nil)
}

// jsonFields returns the fields of a struct as they appear in JSON.
func jsonFields(v any) (map[string]any, error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}

	var raw map[string]json.RawMessage
	err = json.Unmarshal(data, &raw)
	fields := map[string]any{}
	for name, value := range raw {
		fields[name] = value
	}
	return fields, err
}

// goFields returns the fields of a struct as a template sees them.
func goFields(v any) (map[string]any, error) {
	value := reflect.Indirect(reflect.ValueOf(v))
	if value.Kind() != reflect.Struct {
		return nil, errors.New("the response is empty")
	}

	fields := map[string]any{}
	for _, f := range reflect.VisibleFields(value.Type()) {
		if x, err := value.FieldByIndexErr(f.Index); err == nil && x.CanInterface() {
			fields[f.Name] = x.Interface()
		}
	}
	return fields, nil
}
