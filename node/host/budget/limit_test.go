package budget

import (
	"math"
	"testing"
	"testing/fstest"

	"concordat/tests/fixture"
)

func TestMemoryIsTheLeastOfAllLimits(t *testing.T) {
	const none, mb = math.MaxInt64, 1 << 20
	for _, c := range []struct {
		files         map[string]string
		runtime, want int64
	}{
		{nil, none, unknownMemory},
		{nil, 5 * mb, 5 * mb},
		{map[string]string{"proc/self/limits": "Max data size   3000   4000   bytes\n"}, none, 3000},
		{map[string]string{"proc/self/limits": "Max data size  unlimited  unlimited  bytes\nMax stack size  8  8"}, 5 * mb, 5 * mb},
		{map[string]string{"proc/meminfo": "MemTotal:    2048 kB\nMemFree: 1 kB\n"}, 5 * mb, 2 * mb},
		{map[string]string{"sys/fs/cgroup/memory.max": "max\n"}, 5 * mb, 5 * mb},
		{map[string]string{"sys/fs/cgroup/memory/memory.limit_in_bytes": "4096\n"}, none, 4096},
		{map[string]string{
			"proc/self/cgroup":                           "0::/a.slice/b.service\n",
			"sys/fs/cgroup/a.slice/memory.max":           "1000\n",
			"sys/fs/cgroup/a.slice/b.service/memory.max": "2000\n",
		}, none, 1000},
	} {
		files := fstest.MapFS{}
		for name, text := range c.files {
			files[name] = &fstest.MapFile{Data: []byte(text)}
		}
		hard, soft := readLimits(files, c.runtime)
		fixture.Equal(t, min(hard, soft), c.want, c.files)
	}
}
