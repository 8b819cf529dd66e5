#if Redis
import KVRedisCommands
import Testing

/// The functions that are implemented here instead of taken from a package.
@Suite struct LuaLibraryTests {
    let redis = MemoryDatabase.withLua()

    /// The values of the expression as text, separated by commas, or the error.
    func values(of expression: String) -> Reply {
        redis.lua(
            """
            local function hex(s) return (s:gsub('.', function(c) return ('%02x'):format(c:byte()) end)) end
            local function all(...) local t = {} for a, b in ... do t[#t + 1] = a .. (b or '') end return unpack(t) end
            local function show(_, ...)
                local t = {...}
                for i = 1, select('#', ...) do t[i] = type(t[i]) == 'table' and cjson.encode(t[i]) or tostring(t[i]) end
                return (table.concat(t, ','):gsub('^user_script:%d+: ', ''))
            end
            return show(pcall(function() return \(expression) end))
            """)
    }

    @Test(arguments: [
        ("('a.b'):find('.', 1, true)", "2,2"), ("('abab'):find('ab', -2)", "3,4"), ("('ab'):find('', 9)", "3,2"),
        ("('k=12'):find('(%a)=(%d+)')", "1,4,k,12"), ("('ab'):match('^b')", "nil"), ("('a$b'):match('a$b$')", "a$b"),
        ("(' a b '):match('^%s*(.-)%s*$')", "a b"), ("('aaab'):match('(a*)(a?)(a+)()')", "aa,,a,4"),
        ("('x(a(b))'):match('%b()')", "(a(b))"), ("('abcbc'):match('(b.)%1')", "bc"),
        ("('a]-^z'):match('[]^-]+')", "]-^"), ("('ab1C'):match('[^a-b%d]')", "C"), ("('a\\0'):find('%z')", "2,2"),
        ("all(('ab cd'):gmatch('%f[%w](%w)'))", "a,c"), ("all(('ab'):gmatch('()x*'))", "1,2,3"),
        ("('abc'):gsub('', '-')", "-a-b-c-,4"), ("('abc'):gsub('(a)(b)', '%2%%%0')", "b%abc,1"),
        ("('aaa'):gsub('^a', 'b')", "baa,1"), ("('aaa'):gsub('a', 'b', 2)", "bba,2"),
        ("('ab'):gsub('.', {a = 1, b = false})", "1b,2"), ("('a'):gsub('a', '%2')", "invalid capture index"),
        ("('a'):match('[a')", "malformed pattern (missing ']')"), ("('a'):match('(a')", "unfinished capture"),
        ("('a'):match('%')", "malformed pattern (ends with '%')"), ("('a'):match('a)')", "invalid pattern capture"),
        ("('a'):match(('()'):rep(33))", "too many captures"),
    ])
    func stringPatternFunctionsReturnTheExpectedResults(expression: String, result: String) {
        #expect(values(of: expression) == .text(result))
    }

    @Test(arguments: [
        ("hex(cmsgpack.pack(127, 128, 256, 2^16, 2^32))", "7fcc80cd0100ce00010000cf0000000100000000"),
        ("hex(cmsgpack.pack(-32, -33, -128, -129, -32769))", "e0d0dfd080d1ff7fd2ffff7fff"),
        ("hex(cmsgpack.pack(0.5, 0.1, nil, true, type))", "ca3f000000cb3fb999999999999ac0c3c0"),
        ("hex(cmsgpack.pack({}, {'a'}, {[2] = 1}))", "9091a161810201"),
        ("hex(cmsgpack.pack(('a'):rep(32)):sub(1, 2) .. cmsgpack.pack(('a'):rep(256)):sub(1, 3))", "d920da0100"),
        (
            "cmsgpack.unpack(cmsgpack.pack(-2^40, 200, -200, 0.5, 0.1, {a = {1}}))",
            #"-1099511627776,200,-200,0.5,0.1,{"a":[1]}"#
        ),
        ("#cmsgpack.unpack(cmsgpack.pack({('a'):rep(16):byte(1, -1)}))", "16"),
        ("#cmsgpack.unpack(cmsgpack.pack(('a'):rep(7e4)))", "70000"),
        ("cmsgpack.unpack_one('\\1\\2\\3', 1)", "2,2"), ("cmsgpack.unpack_limit('\\1\\2\\3', 5, 1)", "-1,2,3"),
        ("cmsgpack.unpack('\\221\\255\\255\\255\\255')", "Missing bytes in input."),
        ("cmsgpack.unpack('\\193')", "Bad data format in input."),
        ("cmsgpack.unpack_one('', 1)", "Start offset 1 greater than input length 0."),
    ])
    func cmsgpackPacksAndUnpacksValues(expression: String, result: String) {
        #expect(values(of: expression) == .text(result))
    }

    @Test(arguments: [
        ("hex(struct.pack('>hI3<Hf', -2, 1, 3, 1.5))", "fffe00000103000000c03f"),
        ("hex(struct.pack('>!4bixc2c0s', 1, 2, 'abc', 'd', 'e'))", "0100000000000002006162646500"),
        ("struct.unpack('>bBc0sh', '\\255\\2abc\\0\\255\\254')", "-1,ab,c,-2,9"),
        ("struct.unpack('<dl', 'x' .. struct.pack('<dl', 0.1, -5), 2)", "0.1,-5,18"),
        ("struct.size('!bd'), struct.size('bdc7')", "16,16"), ("struct.unpack('s', 'a')", "unfinished string in data"),
        ("struct.unpack('bc0', '\\255a')", "bad argument #2 to 'unpack' (data string too short)"),
        ("struct.unpack('b', 'a', 3)", "bad argument #2 to 'unpack' (data string too short)"),
        ("struct.size('c9999999999')", "integral size overflow"),
    ])
    func structPacksAndUnpacksValues(expression: String, result: String) {
        #expect(values(of: expression) == .text(result))
    }

    @Test(arguments: [
        ("('ab'):rep(3), ('a'):rep(-1), (''):rep(2^31)", "ababab,,"), ("unpack({1, 2, 3}, 2)", "2,3"),
        ("bit.tohex(255, -2^31), bit.tohex(255, 3)", "000000FF,0ff"), ("math.random(5, 5)", "5"),
        ("xpcall(function() error('a', 0) end, string.upper)", "false,A"),
        ("xpcall(math.random, error) == true", "true"),
        ("rawget(_G, 'missing'), rawget(math, 'huge')", "nil,inf"),
        ("cjson.decode('{\"a\":[1,null]}')", #"{"a":[1,null]}"#),
        (
            "(function(t) table.sort(t) table.insert(t, 2, 9) table.insert(t, 7) "
                + "return table.remove(t, 1), t end){3, 1, 2}",
            "1,[9,2,3,7]"
        ),
    ])
    func standardFunctionsReturnTheExpectedResults(expression: String, result: String) {
        #expect(values(of: expression) == .text(result))
    }
}
#endif
