package state

func (v validation) affinities(as []Affinity) {
	v.atMost("affinity", len(as), maxGroups)
	for i := range as[:min(len(as), maxGroups)] {
		a := &as[i]
		if a.Operand == OperandDistinctHosts || a.Operand == OperandDistinctProperty {
			v.errorf("affinity",
				"operator %q is only valid in a constraint; use a spread block to express a preference", a.Operand)
			continue
		}
		c := a.Constraint()
		v.condition("affinity", &c)
		if a.Weight == 0 {
			v.errorf("affinity.weight", "must be between -100 and 100, and not 0")
		}
		v.between("affinity.weight", a.Weight, -100, 100, "")
	}
}

func (v validation) spreads(ss []Spread) {
	v.atMost("spread", len(ss), maxSpreads)
	seen := map[string]bool{}
	for i := range ss[:min(len(ss), maxSpreads)] {
		s := &ss[i]
		switch {
		case s.Attribute == "":
			v.errorf("spread.attribute", "must not be empty; for example, use ${node.datacenter}")
		case len(s.Attribute) > maxMetaBytes:
			v.errorf("spread.attribute", "must be at most %d bytes, got %d", maxMetaBytes, len(s.Attribute))
		case seen[s.Attribute]:
			v.errorf("spread", "attribute %q is defined more than once", s.Attribute)
		}
		seen[s.Attribute] = true
		v.between("spread.weight", s.Weight, 1, 100, "")
		v.spreadTargets(s.SpreadTarget)
	}
}

func (v validation) spreadTargets(targets []SpreadTarget) {
	v.atMost("spread.target", len(targets), maxTargets)
	sum, seen := 0, map[string]bool{}
	for _, t := range targets[:min(len(targets), maxTargets)] {
		if t.Value == "" || len(t.Value) > maxMetaBytes {
			v.errorf("spread.target", "a value must be 1 to %d bytes, got %d", maxMetaBytes, len(t.Value))
		}
		if seen[t.Value] {
			v.errorf("spread.target", "%q is defined more than once", truncate(t.Value, maxNameBytes))
		}
		seen[t.Value] = true
		v.between("spread.target.percent", t.Percent, 0, 100, "")
		sum += min(max(t.Percent, 0), 101)
	}
	if sum > 100 {
		v.errorf("spread.target.percent", "must add up to at most 100, got %d", sum)
	}
}
