import LibLMDB

extension LMDBStore {
    func reusableBytes() throws -> Int {
        var (info, tree) = (MDB_envinfo(), MDB_stat())
        try check(max(mdb_env_info(environment, &info), mdb_env_stat(environment, &tree)))
        let usedPages = tree.ms_branch_pages + tree.ms_leaf_pages + tree.ms_overflow_pages
        return (info.me_last_pgno - usedPages) * Int(tree.ms_psize)
    }
}
