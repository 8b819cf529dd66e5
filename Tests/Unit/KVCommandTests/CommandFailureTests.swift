import ArgumentParser
import AsyncHTTPClient
import KVClient
import KVConfiguration
import KVDocuments
import KVProtocols
import NIOCore
import NIOHTTP1
import Testing

@testable import kv

@Suite struct CommandFailureTests {
    private func problem(_ json: String) -> ProblemDocument? { ProblemDocument(Array(json.utf8)) }

    @Test func `combined failures have one heading and each reason once`() {
        let (first, second) = (CommandFailure(.error, "a is down"), CommandFailure(.error, "b is down"))
        let both = CommandFailure(combining: [first, second])
        #expect(both.message == "the request failed at every endpoint that was tried:\n  a is down\n  b is down")
        let third = CommandFailure(.error, "c is down")
        #expect(CommandFailure(combining: [both, third, third]).message == both.message + "\n  c is down")
        #expect(Output.joinSentences(["It is down.", "start it"]) == "It is down; start it")
    }

    @Test(arguments: [
        (404, "not_found", CommandFailure.Code.notFound), (412, "condition_failed", .preconditionFailed),
        (503, "no_quorum", .noQuorum), (503, "electing", .noQuorum), (503, "storage_failed", .error),
        (504, "outcome_unknown", .outcomeUnknown), (400, "bad_key", .error), (409, "not_a_number", .error),
        (404, "not_a_member", .error), (404, "unknown_node", .error), (404, "unknown_path", .error),
        (500, "internal", .outcomeUnknown),
    ])
    func `an HTTP status and problem code map to an exit code`(
        _ status: Int, _ word: String, _ code: CommandFailure.Code
    ) throws {
        let problem = try #require(self.problem(#"{"title":"T","detail":"d","code":"\#(word)"}"#))
        #expect(Endpoint.failure(status: status, problem, isWrite: true).code == code)
    }

    @Test func `a read has no unknown outcome`() throws {
        let problem = try #require(self.problem(#"{"title":"T","detail":"d","code":"timeout","outcome":"unknown"}"#))
        #expect(Endpoint.failure(status: 504, problem, isWrite: false).code == .noQuorum)
        #expect(Endpoint.failure(status: 503, problem, isWrite: true).code == .outcomeUnknown)
    }

    @Test(arguments: [
        (200, CommandFailure.Code.outcomeUnknown), (302, .error), (403, .error), (404, .error), (500, .outcomeUnknown),
        (502, .outcomeUnknown), (504, .outcomeUnknown),
    ])
    func `a foreign server's response is never treated as a missing key or a successful write`(
        _ status: Int, _ code: CommandFailure.Code
    ) {
        let response = ServerResponse(status: status, body: Array("<html>".utf8), headers: ["server": "nginx"])
        #expect(Endpoint.foreignResponseFailure(response, from: "http://h", isWrite: true).code == code)
        #expect(Endpoint.foreignResponseFailure(response, from: "http://h", isWrite: false).code == .error)
        #expect(Endpoint.foreignResponseFailure(response, from: "http://h", isWrite: false).message.contains("nginx"))
    }

    @Test(arguments: [
        (503, true), (504, true), (507, true), (400, false), (403, false), (404, false), (409, false), (412, false),
        (413, false), (500, false),
    ])
    func `temporary rejections are transient, and other errors are not`(_ status: Int, _ isTransient: Bool) throws {
        let problem = try #require(self.problem(#"{"title":"T","code":"electing"}"#))
        #expect(Endpoint.failure(status: status, problem, isWrite: true).isTransient == isTransient)
    }

    @Test func `an invalid address or an oversized response is not transient, but a timeout is`() {
        let client = Endpoint(url: "h:1", timeout: .seconds(1))
        for error in [HTTPClientError.invalidURL, .emptyHost, .emptyScheme] {
            let failure = client.failure(TransportFailure(error), isWrite: true)
            #expect(!failure.isTransient)
            #expect(failure.code == .error, "nothing was sent")
        }
        for isWrite in [false, true] {
            let code: CommandFailure.Code = isWrite ? .outcomeUnknown : .error
            for error in [NIOTooManyBytesError(maxBytes: 5), CancellationError(), HTTPClientError.cancelled]
                as [any Error]
            {
                let failure = client.failure(TransportFailure(error), isWrite: isWrite)
                #expect(!failure.isTransient && failure.code == code, "\(error)")
            }
            for error in [HTTPClientError.readTimeout, .remoteConnectionClosed, .deadlineExceeded] {
                let failure = client.failure(TransportFailure(error), isWrite: isWrite)
                #expect(failure.isTransient && failure.code == code, "\(error)")
            }
            #expect(client.failure(TransportFailure(HTTPClientError.connectTimeout), isWrite: isWrite).code == .error)
            #expect(client.failure(TransportFailure(HTTPClientError.connectTimeout), isWrite: isWrite).isTransient)
        }
    }

    @Test func `a problem is summarized as title, detail and outcome`() {
        let problem = problem(#"{"title":"Service Unavailable","detail":"1 of 2","outcome":"not_applied","x":1}"#)
        #expect(problem?.summary == "Service Unavailable: 1 of 2 (nothing was written)")
        #expect(
            problem.map { Endpoint.failure(status: 503, $0, isWrite: false).message } == "Service Unavailable: 1 of 2")
    }

    @Test(arguments: ["no response", "no response; it may take effect now, later or never"])
    func `an unknown outcome is explained once`(detail: String) {
        let summary = problem(#"{"title":"Gateway Timeout","detail":"\#(detail)","outcome":"unknown"}"#)?.summary
        #expect(summary?.ranges(of: "may take effect now, later or never").count == 1)
    }

    @Test(arguments: ["", "<html>", "[]", "{}", #"{"title":5}"#])
    func `an invalid problem document is not parsed`(_ body: String) {
        #expect(problem(body) == nil)
    }

    @Test func `storage errors are reported with their path and cause`() {
        let error = StorageError(.inUse, "process 7 uses the data folder", cause: "EAGAIN", path: "data/w")
        #expect(CommandFailure(error)?.message == "process 7 uses the data folder [data/w] (EAGAIN)")
    }

    @Test func `usage errors are left to the parser`() throws {
        let error = #expect(throws: (any Error).self) { try KV.parseAsRoot(["put"]) }
        #expect(try CommandFailure(#require(error)) == nil)
        #expect(try KV.exitCode(for: #require(error)).rawValue == 64)
    }
}
