package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/inspect"
	"github.com/redlock-go/redlock/internal/core/node"
	"github.com/redlock-go/redlock/internal/core/nodeset"
	"github.com/redlock-go/redlock/internal/core/seal"
)

// This file finds the other prefixes for which the nodes are sealed, since clients that differ in their prefix by
// mistake do not exclude each other. No key lists the prefixes, so this needs a scan.

// checkPrefixes scans each node for seal keys, and reports on their prefixes. If a scan ends early, it reports that as
// well as the prefixes found so far.
func checkPrefixes(ctx context.Context, s *nodeset.Set, reports []Report, nodes []int, limit time.Duration) {
	limited := ctx
	if limit > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	ours, others, failed := scanSeals(limited, s, false)
	for _, i := range nodes {
		r := &reports[i]
		switch {
		case failed[i] == nil:
		case diag.LacksRight(failed[i]):
			r.add(Warning, "SCAN is refused, so it is unknown which prefixes the node is sealed for", diag.RightsAdvice+diag.OrAdd("+scan"))
		case limited.Err() != nil && ctx.Err() == nil:
			r.add(Warning, fmt.Sprintf("not checked: the seals of other prefixes: the scan of its keys was stopped after %v, so it may have missed some", limit),
				diag.ForReader(moreTimeAdvice, "run redlock check --scan-for 0s once, which reads all keys"))
		default:
			r.addUnchecked(ctx, "the seals of other prefixes", failed[i])
		}

		// Only a complete scan shows that our own seal is absent.
		r.OtherPrefixes = others[i]
		judgePrefixes(s, r, !ours[i] && failed[i] == nil)
	}
}

// scanSeals returns for each node whether it has our seal, the sorted prefixes of its other seals, and why its scan ended
// early.
func scanSeals(ctx context.Context, s *nodeset.Set, unpaced bool) (ours []bool, others [][]string, failed []error) {
	ours = make([]bool, len(s.Voters))
	sites := make([]map[string]*node.Voter, len(s.Voters)) // by prefix; one bucket of a Cluster's vote stands for all
	for i := range sites {
		sites[i] = make(map[string]*node.Voter)
	}

	// The error of Scan is not needed, since failed says which nodes it has not finished.
	failed, _ = s.Scan(ctx, nodeset.Search{Glob: backend.SealPrefix + "*", Unpaced: unpaced, Found: func(at *node.Voter, key string) error {
		if i := at.Config().Index; key == s.Deployment.SealKey {
			ours[i] = true
		} else {
			sites[i][strings.TrimPrefix(key, backend.SealPrefix)] = at
		}
		return nil
	}})

	// The seals are read only where their prefixes are offered in place of ours, since an ACL may refuse and log that.
	for i := range sites {
		prefixes := slices.Sorted(maps.Keys(sites[i]))
		if !ours[i] {
			prefixes = withoutRetired(ctx, s, prefixes, sites[i])
		}
		others = append(others, prefixes)
	}
	return ours, others, failed
}

// withoutRetired returns the prefixes whose seal on their site is not known to be retired.
func withoutRetired(ctx context.Context, s *nodeset.Set, prefixes []string, siteOf map[string]*node.Voter) (inUse []string) {
	var sites []*node.Voter
	for _, prefix := range prefixes {
		sites = append(sites, siteOf[prefix])
	}
	answers, _ := s.AskOf(ctx, sites, nil, func(i int) backend.Call { return inspect.KeyCall(backend.SealPrefix + prefixes[i]) })

	for i, prefix := range prefixes {
		var got seal.Seal
		if i < len(answers) && answers[i].Code == backend.OK {
			got, _ = seal.Parse(inspect.StateIn(answers[i].Reply).Value)
		}
		if got.Mode != seal.Retired {
			inUse = append(inUse, prefix)
		}
	}
	return inUse
}

// OtherPrefixes returns the sorted prefixes other than that of s for which a node has a seal that is not retired. If no
// node was read to its end, err says why. It reads as fast as it can, so ctx must end soon.
func OtherPrefixes(ctx context.Context, s *nodeset.Set) (prefixes []string, err error) {
	_, others, failed := scanSeals(ctx, s, true)
	prefixes = slices.Compact(slices.Sorted(slices.Values(slices.Concat(others...))))
	if slices.Contains(failed, nil) {
		return prefixes, nil
	}
	return prefixes, errors.Join(failed...)
}

// judgePrefixes adds the findings about r.OtherPrefixes. lacksOurs says that the node has no seal for our prefix, so
// either the prefix is new or it is the wrong one.
func judgePrefixes(s *nodeset.Set, r *Report, lacksOurs bool) {
	if len(r.OtherPrefixes) == 0 {
		return
	}

	const noExclusion = ": clients with different prefixes do not exclude each other"
	samePrefixAdvice := "give all clients that share locks the same prefix with " + prefixSetting()
	if lacksOurs {
		r.add(Warning, fmt.Sprintf("it is sealed for %s, and not for %q", ListPrefixes(r.OtherPrefixes), s.Prefix)+noExclusion, samePrefixAdvice)
	} else {
		r.add(Info, "it is also sealed for "+ListPrefixes(r.OtherPrefixes)+noExclusion, "nothing, for other applications or environments; otherwise "+samePrefixAdvice)
	}

	nested := slices.DeleteFunc(slices.Clone(r.OtherPrefixes), func(other string) bool {
		return !strings.HasPrefix(other, s.Prefix) && !strings.HasPrefix(s.Prefix, other)
	})
	if len(nested) > 0 {
		r.add(Warning, fmt.Sprintf("the same key can be locked under %q and under %s, since one begins with the other", s.Prefix, ListPrefixes(nested)),
			"use one prefix, or prefixes that do not begin with one another")
	}
}

// prefixSetting returns the option or the flag that sets the prefix.
func prefixSetting() string { return diag.ForReader("WithKeyPrefix", "--prefix") }

// maxPrefixesShown is the maximum number of prefixes that a finding names.
const maxPrefixesShown = 10

// ListPrefixes formats one or more prefixes for use in a sentence.
func ListPrefixes(prefixes []string) string {
	if len(prefixes) == 1 {
		return fmt.Sprintf("the prefix %.128q", prefixes[0])
	}

	var named []string
	for _, prefix := range prefixes[:min(len(prefixes), maxPrefixesShown)] {
		named = append(named, fmt.Sprintf("%.128q", prefix))
	}

	text := "the prefixes " + strings.Join(named, ", ")
	if more := len(prefixes) - len(named); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}
