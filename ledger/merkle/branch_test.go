package merkle_test

import (
	"crypto/sha256"
	"math"
	"reflect"
	"testing"

	"concordat/ledger"
	"concordat/ledger/merkle"
	"concordat/tests/fixture"
)

// growTree returns the leaves of a tree, and the tree before each of them and after the last.
func growTree(size int) (leaves []ledger.Digest, trees []merkle.Frontier) {
	trees = []merkle.Frontier{{}}
	for i := range size {
		leaves = append(leaves, sha256.Sum256([]byte{byte(i)}))
		next := trees[i]
		next.Append(leaves[i])
		trees = append(trees, next)
	}
	return leaves, trees
}

func TestEveryBranchProvesItsLeafAndWhatIsBefore(t *testing.T) {
	leaves, trees := growTree(70)
	edges := merkle.Edges(func(i uint64) (*merkle.Branch, error) {
		return trees[i].Edge(leaves[i]), nil
	})
	for size := uint64(1); size <= 70; size++ {
		table := fixture.Must(merkle.NewTable(merkle.Frontier{}, leaves[:size]))(t)
		for i := range size {
			b := fixture.Must(edges.Branch(i, size))(t)
			fixture.Check(t, b.Check())
			fixture.Equal(t, b.Root(), trees[size].Root(), i, size)
			fixture.Equal(t, b.Edge().Root(), trees[i+1].Root(), i, size)
			fixture.Equal(t, *b.Before() == trees[i], true, i, size)
			edge := fixture.Must(merkle.EdgeFromPath(i, leaves[i], fixture.Must(table.Path(i))(t)))(
				t)
			var again merkle.Branch
			fixture.Decode(t, fixture.Encode(t, edge), &again)
			fixture.Equal(t, reflect.DeepEqual(&again, b.Edge()), true, i, size)
		}
	}
}

func TestBranchesOfAnotherShapeAreRefused(t *testing.T) {
	one := make([]ledger.Digest, 1)
	for _, b := range []merkle.Branch{
		{}, {Index: 1, Size: 1}, {Size: 1, Siblings: one}, {Size: 3, Siblings: one},
		{Index: math.MaxUint64 - 1, Size: math.MaxUint64, Siblings: one},
	} {
		fixture.Fails(t, b.Check(), merkle.ErrBranch, b)
	}
	other := merkle.Edges(func(uint64) (*merkle.Branch, error) {
		return &merkle.Branch{Size: 1}, nil
	})
	_, err := other.Branch(3, 9)
	fixture.Fails(t, err, merkle.ErrBranch)
}

func TestTreesDifferInTheirFirstCommonSubtreeThatDoes(t *testing.T) {
	leaves, trees := growTree(15)
	other := trees[9]
	other.Append(ledger.Digest{1})
	for _, leaf := range leaves[10:13] {
		other.Append(leaf)
	}
	first, differs := other.Differs(&trees[15]) // both have subtrees 0-7 and 8-11
	fixture.Equal(t, [2]any{first, differs}, [2]any{uint64(8), true})
	_, differs = other.Differs(&trees[11]) // only 0-7
	fixture.Equal(t, differs, false)
}
