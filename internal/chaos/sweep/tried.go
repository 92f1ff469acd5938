package sweep

import (
	"fmt"
	"strings"
)

// Coverage is the places that a scenario has tried, and those that it has not.
type Coverage struct {
	Tried   []string   `json:"tried"`
	LeftOut []Omission `json:"left_out"`
}

// Omission is a place about which a result says nothing.
type Omission struct {
	Place string `json:"place"`
	Why   string `json:"why"`
}

// LeaveOut adds an omission.
func (c *Coverage) LeaveOut(place, why string) { c.LeftOut = append(c.LeftOut, Omission{place, why}) }

// String words the coverage as a footnote, with each reason once.
func (c *Coverage) String() string {
	text := fmt.Sprintf("tried %d places: %s", len(c.Tried), strings.Join(c.Tried, ", "))
	switch len(c.Tried) {
	case 0:
		text = "tried no place"
	case 1:
		text = "tried 1 place: " + c.Tried[0]
	}

	var reasons []string
	places := make(map[string][]string) // by reason
	for _, o := range c.LeftOut {
		if places[o.Why] == nil {
			reasons = append(reasons, o.Why)
		}
		places[o.Why] = append(places[o.Why], o.Place)
	}

	parts := []string{text}
	for _, why := range reasons {
		parts = append(parts, fmt.Sprintf("left out: %s (%s)", strings.Join(places[why], ", "), why))
	}
	return strings.Join(parts, "; ")
}
