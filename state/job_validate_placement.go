package state

import "strings"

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

func (v validation) resources(r *Resources) {
	switch {
	case r.Cores != 0 && (r.CPU != 0 || r.MilliCores != 0):
		v.errorf("resources.cores",
			"cores and cpu are mutually exclusive; reserved cores include all of their CPU time")
	case r.MilliCores != 0 && r.CPU != 0:
		v.errorf("resources.cpu", "cannot be set in both MHz and millicores")
	case r.Cores != 0:
		v.between("resources.cores", r.Cores, 1, maxCores, "")
	case r.MilliCores != 0:
		v.between("resources.cpu", r.MilliCores, 1, maxMilliCores, " millicores")
	default:
		v.between("resources.cpu", r.CPU, 1, maxAmount/maxTasks, " MHz")
	}
	v.between("resources.memory", r.MemoryMB, minMemoryMB, maxAmount/maxTasks, " MiB")
	if r.MemoryMaxMB != 0 {
		if r.MemoryMaxMB < r.MemoryMB {
			v.errorf("resources.memory_max", "must be at least memory (%d MiB), got %d", r.MemoryMB, r.MemoryMaxMB)
		}
		v.between("resources.memory_max", r.MemoryMaxMB, 0, maxAmount/maxTasks, " MiB")
	}
	v.atMost("resources.device", len(r.Devices), maxDeviceRequests)
	for i := range r.Devices[:min(len(r.Devices), maxDeviceRequests)] {
		d := &r.Devices[i]
		if problem := checkDeviceName(d.Name); problem != "" {
			v.errorf("resources.device", "%q %s", truncate(d.Name, maxNameBytes), problem)
		}
		v.between("resources.device.count", d.Count, 1, maxInstances, "")
		v.constraints(d.Constraints)
		v.affinities(d.Affinities)
	}
}

// checkDeviceName returns why name is not a valid "type", "vendor/type" or "vendor/type/name", or "" if it is valid.
func checkDeviceName(name string) string {
	parts := strings.Split(name, "/")
	if len(parts) > 3 {
		return `must be "type", "vendor/type" or "vendor/type/name"`
	}
	for _, p := range parts {
		if err := checkText(p); err != nil {
			return err.Error()
		}
		if p == "" {
			return `must be "type", "vendor/type" or "vendor/type/name"`
		}
	}
	return ""
}

func (v validation) nodeCores(r *NodeResources) {
	v.between("mhz per core", r.MHzPerCore, 0, maxMHzPerCore, "")
	v.atMost("cores", len(r.Cores), maxCores)
	for i, core := range r.Cores[:min(len(r.Cores), maxCores)] {
		if core < 0 || i > 0 && core <= r.Cores[i-1] {
			v.errorf("cores", "must be non-negative and in ascending order, got %d", core)
			return
		}
	}
}

// nodeDevices checks a node's devices. Instance IDs must be unique on the node, because plans and allocations refer to
// instances by ID alone.
func (v validation) nodeDevices(devices []NodeDevice) {
	v.atMost("device", len(devices), maxDevices)
	seen, kinds := map[string]bool{}, map[string]bool{}
	for i := range devices[:min(len(devices), maxDevices)] {
		d := &devices[i]
		field := "device." + truncate(d.ID(), maxNameBytes)
		for _, part := range []string{d.Vendor, d.Type, d.Name} {
			if err := checkText(part); part == "" || strings.Contains(part, "/") || err != nil {
				v.errorf(field, "vendor, type and name are required, and must be at most %d bytes each without a slash",
					maxNameBytes)
				break
			}
		}
		if kinds[d.ID()] {
			v.errorf(field, "is defined more than once")
		}
		kinds[d.ID()] = true
		if size := len(marshal(d.Attributes)); size > maxMetaBytes {
			v.errorf(field, "attributes must be at most %d bytes, got %d", maxMetaBytes, size)
		}
		v.atMost(field+".instance", len(d.Instances), maxInstances)
		for _, in := range d.Instances[:min(len(d.Instances), maxInstances)] {
			switch {
			case in.ID == "" || checkText(in.ID) != nil:
				v.errorf(field, "%q is not a valid instance ID", truncate(in.ID, maxNameBytes))
			case seen[in.ID]:
				v.errorf(field, "instance %q is defined more than once", in.ID)
			case len(in.HealthDescription) > maxTextBytes:
				v.errorf(field, "the health description of instance %q must be at most %d bytes", in.ID, maxTextBytes)
			}
			seen[in.ID] = true
		}
	}
}
