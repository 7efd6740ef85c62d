package text

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"concordat/js-apps/onnx/internal/array"
	"concordat/js-apps/onnx/internal/op"
	"concordat/js-apps/onnx/tensor"
)

// tfidfVectorizer counts n-grams. Its pool is a trie over the numbers of the tokens, which start at
// 1.
type tfidfVectorizer struct {
	texts   map[string]int32
	numbers map[int64]int32
	trie    map[trieEdge]trieNode

	shortest, longest int // of the n-grams that count
	skips             int
	columns           int
	mode              string
	weights           []float32 // by column; nil for ones
}

// trieEdge leads from a prefix, 0 for the empty one, to that with one more token.
type trieEdge struct{ prefix, token int32 }

type trieNode struct {
	number int32
	column int32 // -1 if it is no n-gram of the pool
}

var errPool = errors.New("ngram_counts, ngram_indexes, weights and the pool do not fit each other")

func buildVectorizer(n *op.Node) (op.Func, error) {
	n.RequireType(0, tensor.String, tensor.Int32, tensor.Int64)
	v := &tfidfVectorizer{
		trie: map[trieEdge]trieNode{}, mode: n.Text("mode", ""), skips: n.Int("max_skip_count", 0),
		shortest: n.Int("min_gram_length", 0), longest: n.Int("max_gram_length", 0),
	}
	if !slices.Contains([]string{"TF", "IDF", "TFIDF"}, v.mode) ||
		v.shortest < 1 || v.longest < v.shortest || v.skips < 0 {
		return nil, errors.New("mode, max_skip_count or a length of n-grams is missing or wrong")
	}
	pool, err := v.readPool(n)
	if err != nil {
		return nil, err
	}
	columns := n.Int64s("ngram_indexes")
	if len(columns) == 0 || slices.Min(columns) < 0 || slices.Max(columns) >= tensor.MaxLen {
		return nil, errPool
	}
	v.columns = int(slices.Max(columns)) + 1
	if weights := n.Floats("weights"); len(weights) > 0 && v.mode != "TF" {
		if v.weights = weights; len(weights) < v.columns {
			return nil, errPool
		}
	}
	return v.run, cmp.Or(n.Reserve(4*int64(cap(v.weights))),
		v.buildTrie(pool, n.Int64s("ngram_counts"), columns))
}

// readPool numbers the tokens of the pool.
func (v *tfidfVectorizer) readPool(n *op.Node) (pool []int32, err error) {
	texts, numbers := n.Texts("pool_strings"), n.Int64s("pool_int64s")
	size := 2 * entrySize * int64(len(texts)+len(numbers)) // as a token, and in the trie
	for _, text := range texts {
		size += int64(len(text))
	}
	if err := n.Reserve(size); err != nil {
		return nil, err
	}
	if n.Type(0) == tensor.String {
		v.texts, pool = numberTokens(texts)
	} else {
		v.numbers, pool = numberTokens(numbers)
	}
	if len(pool) == 0 {
		return nil, fmt.Errorf("it has no pool for an input of %s", n.Type(0))
	}
	return pool, nil
}

func numberTokens[T comparable](tokens []T) (numbers map[T]int32, pool []int32) {
	numbers, pool = map[T]int32{}, make([]int32, len(tokens))
	for i, token := range tokens {
		if numbers[token] == 0 {
			numbers[token] = int32(len(numbers) + 1)
		}
		pool[i] = numbers[token]
	}
	return numbers, pool
}

// buildTrie fills the trie. The n-grams of length i+1 begin in the pool at starts[i].
func (v *tfidfVectorizer) buildTrie(pool []int32, starts, columns []int64) error {
	for i, start := range starts {
		end := int64(len(pool))
		if i+1 < len(starts) {
			end = starts[i+1]
		}
		if start < 0 || end < start || end > int64(len(pool)) || (end-start)%int64(i+1) != 0 ||
			(end-start)/int64(i+1) > int64(len(columns)) {
			return errPool
		}
		for gram := range slices.Chunk(pool[start:end], i+1) {
			if !v.insertNGram(gram, int32(columns[0])) {
				return errors.New("the pool has an n-gram twice")
			}
			columns = columns[1:]
		}
	}
	return nil
}

// insertNGram adds an n-gram, and reports whether it is new.
func (v *tfidfVectorizer) insertNGram(gram []int32, column int32) bool {
	var e trieEdge
	var p trieNode
	for _, token := range gram {
		e = trieEdge{p.number, token}
		if p = v.trie[e]; p.number == 0 {
			p = trieNode{int32(len(v.trie) + 1), -1}
			v.trie[e] = p
		}
	}
	v.trie[e] = trieNode{p.number, column}
	return p.column < 0
}

func (v *tfidfVectorizer) run(c *op.Call) error {
	shape := slices.Clone(c.Input(0).Shape())
	if len(shape) != 1 && len(shape) != 2 {
		return fmt.Errorf("%s is not rows of tokens", c.Input(0))
	}
	width := shape[len(shape)-1]
	shape[len(shape)-1] = v.columns
	tokens, err1 := v.lookupTokens(c)
	out, err2 := op.MakeOutput[float32](c, 0, shape)
	if err := cmp.Or(err1, err2); err != nil {
		return err
	}
	clear(out)
	for i := range len(out) / v.columns {
		counts := out[i*v.columns:][:v.columns]
		if err := v.countNGrams(c, counts, tokens[i*width:][:width]); err != nil {
			return err
		}
		v.applyWeights(counts)
	}
	return nil
}

// lookupTokens returns the numbers of the input's elements, 0 for those that the pool lacks.
func (v *tfidfVectorizer) lookupTokens(c *op.Call) ([]int32, error) {
	tokens, err := op.Scratch[int32](c, c.Input(0).Len())
	if err != nil {
		return nil, err
	}
	if v.texts == nil {
		numbers, err := array.As[int64](c, c.Input(0))
		for i, number := range numbers {
			tokens[i] = v.numbers[number]
		}
		return tokens, err
	}
	for i, text := range tensor.Data[string](c.Input(0)) {
		if err := c.CountWork(len(text)); err != nil {
			return nil, err
		}
		tokens[i] = v.texts[text]
	}
	return tokens, nil
}

// countNGrams counts the n-grams of a row. Single tokens have no gaps, so they count once.
func (v *tfidfVectorizer) countNGrams(c *op.Call, counts []float32, row []int32) error {
	for skip := 0; skip <= min(v.skips, len(row)) && (skip == 0 || v.longest > 1); skip++ {
		for start := range row {
			var p trieNode
			length := 1
			for at := start; at < len(row) && length <= v.longest; at += skip + 1 {
				if p = v.trie[trieEdge{p.number, row[at]}]; p.number == 0 {
					break
				}
				if p.column >= 0 && length >= v.shortest && (length > 1 || skip == 0) {
					counts[p.column]++
				}
				length++
			}
			if err := c.CountWork(length); err != nil {
				return err
			}
		}
	}
	return nil
}

func (v *tfidfVectorizer) applyWeights(counts []float32) {
	for i, count := range counts {
		if v.mode == "IDF" {
			counts[i] = min(count, 1)
		}
		if v.weights != nil && count > 0 {
			counts[i] *= v.weights[i]
		}
	}
}
