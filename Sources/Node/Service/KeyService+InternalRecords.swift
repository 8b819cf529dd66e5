public import KVOperations
public import KVSecurity

/// The slow path of `KeyService.submit`, for writes that `InternalRecordRule` can judge only after some reads.
extension KeyService {
    @usableFromInline
    func needsRootCheck(_ operation: Operation, _ grant: Grant) -> Bool {
        rules.internalRecords.needsRootCheck(operation, grant)
    }

    @usableFromInline
    func submitAfterRootCheck(
        _ operation: Operation, _ timeout: Int, _ grant: Grant, _ receiver: any ResultReceiver
    ) throws(ServiceError) {
        try rules.check(operation, timeout: timeout, grant)
        rules.internalRecords.checkRoots(of: [operation], timeout: timeout, grant, onError: { receiver.receive($0) }) {
            (checked: Grant) throws(ServiceError) in
            try self.submit(operation, timeout: timeout, as: checked, to: receiver)
        }
    }
}
