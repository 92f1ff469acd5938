package main

import "testing"

func TestAsksForSize_FollowsMethodsAndTables(t *testing.T) {
	p, err := readSource(t,
		"func TestItself(t *testing.T) { testmain.Long(t) }",
		"func TestByMethod(t *testing.T) { newStage().play(t) }",
		"func TestByTable(t *testing.T) { for _, c := range cases { c(t) } }",
		"func TestBesideReleases(t *testing.T) { releases.Each(t, releases.V02, nil) }",
		"func TestQuick(t *testing.T) { testmain.NeedRedis(t); recur() }",
		"func (stage) play(t *testing.T) { testmain.Share(t, 10) }",
		"var cases = []func(*testing.T){func(t *testing.T) { testmain.ReleaseOnly(t) }}",
		"func recur() { recur() }")
	if err != nil || len(p.tests) != 5 {
		t.Fatalf("%v, %v", p.tests, err)
	}
	for test := range p.tests {
		if got, want := p.mentions.asksForSize(test), test != "TestQuick"; got != want {
			t.Errorf("%s asks for its size: %v, want %v", test, got, want)
		}
	}
}
