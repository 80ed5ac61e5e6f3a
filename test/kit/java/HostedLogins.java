import java.util.List;
import java.util.concurrent.CompletionStage;
import java.util.stream.StreamSupport;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AccessControlEntryFilter;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.security.auth.AuthenticationContext;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.SaslAuthenticationContext;
import org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder;
import org.apache.kafka.metadata.authorizer.StandardAuthorizer;
import org.apache.kafka.server.authorizer.AclCreateResult;
import org.apache.kafka.server.authorizer.AclDeleteResult;
import org.apache.kafka.server.authorizer.Action;
import org.apache.kafka.server.authorizer.AuthorizableRequestContext;
import org.apache.kafka.server.authorizer.AuthorizationResult;

/** Broker plug-ins that treat logins as hosted services do. */
public class HostedLogins {
  private static final String IAM = "Iam";

  /** The logins "key-NAME" and "key2-NAME" are API keys of the principal "User:sa-NAME". A token is an IAM identity. */
  public static class Principals extends DefaultKafkaPrincipalBuilder {
    public Principals() {
      super(null, null);
    }

    @Override
    public KafkaPrincipal build(AuthenticationContext context) {
      KafkaPrincipal login = super.build(context);
      if (context instanceof SaslAuthenticationContext sasl && sasl.server().getMechanismName().equals("OAUTHBEARER")) {
        return new KafkaPrincipal(IAM, login.getName());
      }
      return new KafkaPrincipal(KafkaPrincipal.USER_TYPE, login.getName().replaceFirst("^key2?-", "sa-"));
    }
  }

  /**
   * No ACL applies to an IAM identity. The policy of "writer" allows everything, and there is no other.
   *
   * <p>One account also has a number. A request may use either name, and a listing without a principal has the number.
   */
  public static class Authorizer extends StandardAuthorizer {
    private static final String ACCOUNT = "User:sa-till";
    private static final String NUMBER = "User:1001";

    private static AclBinding rename(AclBinding acl, String from, String to) {
      AccessControlEntry entry = acl.entry();
      if (!entry.principal().equals(from)) return acl;
      return new AclBinding(acl.pattern(), new AccessControlEntry(to, entry.host(), entry.operation(), entry.permissionType()));
    }

    private static AclBindingFilter resolve(AclBindingFilter filter) {
      AccessControlEntryFilter entry = filter.entryFilter();
      if (!NUMBER.equals(entry.principal())) return filter;
      var named = new AccessControlEntryFilter(ACCOUNT, entry.host(), entry.operation(), entry.permissionType());
      return new AclBindingFilter(filter.patternFilter(), named);
    }

    @Override
    public Iterable<AclBinding> acls(AclBindingFilter filter) {
      if (ACCOUNT.equals(filter.entryFilter().principal())) return super.acls(filter);
      return StreamSupport.stream(super.acls(resolve(filter)).spliterator(), false).map(acl -> rename(acl, ACCOUNT, NUMBER)).toList();
    }

    @Override
    public List<? extends CompletionStage<AclCreateResult>> createAcls(AuthorizableRequestContext context, List<AclBinding> acls) {
      return super.createAcls(context, acls.stream().map(acl -> rename(acl, NUMBER, ACCOUNT)).toList());
    }

    @Override
    public List<? extends CompletionStage<AclDeleteResult>> deleteAcls(AuthorizableRequestContext context, List<AclBindingFilter> filters) {
      return super.deleteAcls(context, filters.stream().map(Authorizer::resolve).toList());
    }

    @Override
    public List<AuthorizationResult> authorize(AuthorizableRequestContext context, List<Action> actions) {
      if (!context.principal().getPrincipalType().equals(IAM)) return super.authorize(context, actions);
      boolean isAllowed = context.principal().getName().equals("writer");
      return actions.stream().map(action -> isAllowed ? AuthorizationResult.ALLOWED : AuthorizationResult.DENIED).toList();
    }
  }
}
